package limiter

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

// Operations on strict limits are carried out by one node of the cluster: see node/internal/strict. Methods that end in Here are for that node.

// OpKind is what an Operation does. The numbers are part of the wire format.
type OpKind uint8

// The kinds.
const (
	OpTake OpKind = iota
	OpReserve
	OpCredit
	OpReset
	OpShare // merge a charge or a settlement that the sender has applied to its own state
)

// Takes tells whether an operation can be denied.
func (k OpKind) Takes() bool { return k <= OpReserve }

// Operation is a request to the coordinator, and its result.
type Operation struct {
	Kind         OpKind
	Asks         []Ask
	Group        string            // of a reservation
	TTL          time.Duration     // of a reservation
	Reservations []reservations.ID // to share

	Allowed bool
	ID      string // of a reservation
	Expires time.Time
}

// Coordinator is this node's connection to the coordinator.
type Coordinator interface {
	// Forward sets the result of an operation, or returns false if it is undecided.
	Forward(*Operation) bool
	// Coordinates tells whether this node is the coordinator, and Available whether it reaches one.
	Coordinates() bool
	Available() bool
	// AfterStored calls refund once a majority has stored a reservation as it is now, or never if this node stops coordinating first.
	AfterStored(id reservations.ID, refund func())
}

// HasStrict tells whether a strict limit is in force.
func (n *Limiter) HasStrict() bool { return n.force.Load().HasStrict }

// NeedsCoordinator tells whether an ask is for a strict limit that could deny it.
func NeedsCoordinator(asks []Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && !a.Exempt && !a.Limit.Unlimited {
			return true
		}
	}
	return false
}

// forward sends an operation on asks to the coordinator, and tells whether it was decided. Only then does it change the asks.
func (n *Limiter) forward(op *Operation, asks []Ask) bool {
	op.Asks = slices.Clone(asks) // so that the asks of ordinary takes can stay on the stack
	if n.cfg.Coordinator == nil || !n.cfg.Coordinator.Forward(op) {
		return false
	}
	copy(asks, op.Asks)
	return true
}

// Coordinate has the coordinator decide a take or a reservation, and sets the result in op and asks. Without a decision, it is denied.
func (n *Limiter) Coordinate(op *Operation, asks []Ask) {
	for i := range asks {
		asks[i].capCost()
	}
	if !deniedOutright(asks) && n.forward(op, asks) {
		return
	}
	op.Allowed, op.ID = false, ""
	n.denyHere(asks)
}

// deniedOutright reports whether a take is denied whatever its buckets hold.
func deniedOutright(asks []Ask) bool {
	return slices.ContainsFunc(asks, func(a Ask) bool { return a.Blocked || a.TooLarge && !a.Limit.Shadow })
}

// denyHere denies a take that the coordinator has not decided.
func (n *Limiter) denyHere(asks []Ask) {
	denied := deniedOutright(asks)
	for i := range asks {
		switch a := &asks[i]; {
		case a.Blocked || a.TooLarge && !a.Limit.Shadow:
			n.Waits(&a.Decision)
		case denied || !NeedsCoordinator(asks[i:i+1]):
			a.pass()
		default:
			a.Undecided = true
			n.Waits(&a.Decision)
		}
	}
	n.Repeat(asks, 0)
}

// Repeat counts a denial that this node's buckets have not given, and shortens its waits by the time that has passed since.
func (n *Limiter) Repeat(asks []Ask, passed time.Duration) {
	for i := range asks {
		if a := &asks[i]; !a.Allowed {
			a.Limit.Repeated.Add(1)
			for _, wait := range []*time.Duration{&a.RetryAfter, &a.ResetAfter} {
				if *wait != api.Never {
					*wait = max(time.Millisecond, *wait-passed)
				}
			}
		}
	}
}

var errUndecided = &api.Refusal{Status: http.StatusServiceUnavailable,
	Detail: "the coordinator of strict limits did not confirm this request, so it may or may not have been applied; check the usage before you retry"}

// GiveBack credits or resets the buckets of asks, on the coordinator if one is strict. A credit sets each Cost to what it has given back.
func (n *Limiter) GiveBack(kind OpKind, asks []Ask) error {
	if !slices.ContainsFunc(asks, func(a Ask) bool { return a.Limit.Strict }) {
		n.GiveBackHere(kind, asks)
	} else if !n.forward(&Operation{Kind: kind}, asks) {
		return errUndecided
	}
	return nil
}

// GiveBackHere is GiveBack on this node.
func (n *Limiter) GiveBackHere(kind OpKind, asks []Ask) {
	for i := range asks {
		if a := &asks[i]; kind == OpReset {
			n.ResetKey(a.Limit, a.Key)
		} else {
			n.creditHere(&a.Decision, a.Key)
		}
	}
}

// Share sends the buckets of a charge, or the reservations of a settlement, to the coordinator, so that the next decision sees them. If there is
// none, gossip delivers them later. Merging is idempotent, so unlike a forwarded charge, this cannot count twice. It returns false if a
// strict limit needed the coordinator's confirmation, and did not get it.
func (n *Limiter) Share(asks []Ask, ids []reservations.ID) (confirmed bool) {
	if len(ids) == 0 && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Limit.Strict }) {
		return true
	}
	op := &Operation{Kind: OpShare, Reservations: ids}
	return n.forward(op, slices.Clone(asks)) && op.Allowed
}

// Coordinates tells whether this node is the coordinator, and whether it reaches one.
func (n *Limiter) Coordinates() (here, available bool) {
	c := n.cfg.Coordinator
	return c != nil && c.Coordinates(), c != nil && c.Available()
}

// AfterStored is Coordinator.AfterStored. Call it only if this node coordinates.
func (n *Limiter) AfterStored(id reservations.ID, refund func()) {
	n.cfg.Coordinator.AfterStored(id, refund)
}

// PackAsks returns the buckets and lockouts of asks as one batch.
func (n *Limiter) PackAsks(asks []Ask) []byte {
	var packer crdt.Packer
	packer.Reset(n.Edition())
	add := func(l *Limit, key string) {
		b := n.table.find(l, key)
		defer b.unlock()
		if b.entry != nil && !l.Stale(&b.Bucket) {
			n.noteErasure(b.entry)
			packer.Add(&l.Definition, key, &b.Bucket, l.Reading(), 1<<30)
		}
	}
	for i := range asks {
		a := &asks[i]
		if slices.ContainsFunc(asks[max(0, i-16):i], func(o Ask) bool { return o.Limit.ID == a.Limit.ID && o.Key == a.Key }) {
			continue // a hot key
		}
		add(a.Limit, a.Key)
		if a.Limit.Locks != nil {
			add(a.Limit.Locks, a.Limit.Shown(a.Key))
		}
	}
	return packer.Take(nil)
}

// PackStrict returns a batch of at most size bytes with strict buckets from one of so many parts of the table, from a cursor on. next is the
// cursor for the rest, or 0.
func (n *Limiter) PackStrict(part, parts int, cursor uint32, size int) (batch []byte, next uint32) {
	var packer crdt.Packer
	force := n.force.Load()
	packer.Reset(force.Set.Edition)
	add := func(b row) {
		l := knownLimitOf(force, b.entry)
		if next != 0 || l == nil || l.Removed || !l.Strict || l.Stale(&b.Bucket) || b.id() < cursor {
			return
		}
		if n.noteErasure(b.entry); !packer.Add(&l.Definition, b.key, &b.Bucket, l.Reading(), size) {
			next = b.id()
		}
	}
	for i := max(part*shards/parts, int(cursor>>localBits)); i < (part+1)*shards/parts && next == 0; i++ {
		for from, more := uint32(0), true; more && next == 0; from += stride {
			more = n.table.shards[i].walk(from, add)
		}
	}
	return packer.Take(nil), next
}

// StrictSums hashes the name and the state of each strict bucket. Unlike Sums, it includes recent changes and all that a merge could add, so a
// copy with the same hashes need not be merged.
func (b *Buckets) StrictSums(each func(id uint32, name, state uint64)) {
	force := b.n.force.Load()
	b.n.table.walk(false, func(here row) {
		l := knownLimitOf(force, here.entry)
		if l == nil || l.Removed || !l.Strict || l.Stale(&here.Bucket) {
			return
		}
		name := crdt.HashKey(l.Name, here.key)
		state := crdt.Mix(crdt.Mix(sumOf(&here.Bucket, name), uint64(here.Filled)), uint64(here.Touched))
		if l.Window == crdt.NoWindow { // the mark of a quota has no effect, and differs between nodes
			state = crdt.Mix(state, uint64(here.Mark))
		}
		each(here.id(), name, state)
	})
}

// followMark moves the clock of strict limits up to the mark of a bucket that this node receives, which would not refill before that.
func (n *Limiter) followMark(l *Limit, mark crdt.Instant) {
	if !l.Strict || l.Window != crdt.NoWindow {
		return
	}
	if l.Steps() { // its marks are rounded up
		mark -= 2 * crdt.Instant(l.Quota().Length())
	}
	n.refill.SetSteady(mark)
}

// refillTo returns the reading at which to merge a copy with this mark into mine, which may be nil. That is at, except for a strict limit: a node
// that only stores its buckets must not refill them, as its clock may be ahead of the coordinator's, by a whole step for a short window.
func refillTo(l *Limit, mine *crdt.Bucket, mark, at crdt.Instant) crdt.Instant {
	switch {
	case !l.Strict || l.Window != crdt.NoWindow:
		return at
	case mine == nil:
		return mark
	}
	return max(mine.Mark, mark)
}

var errNotKept = errors.New("limiter: a bucket of a strict limit was not kept")

// StoreStrict merges a batch. Unlike a merge from gossip, it returns an error if it drops a bucket that a strict limit needs.
func (n *Limiter) StoreStrict(batch []byte) error {
	if len(batch) == 0 {
		return nil
	}
	var reader crdt.Unpacker
	if err := reader.Open(batch); err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	for force := n.force.Load(); ; {
		in, err := reader.Next()
		if err != nil || in == nil {
			return err
		}
		if why := n.storeStrict(force, in, reader.Edition); why != "" {
			return fmt.Errorf("%w: %s: %s", errNotKept, in.Limit, why)
		}
	}
}

// storeStrict merges one bucket, and returns why it could not.
func (n *Limiter) storeStrict(force *limit.InForce, in *crdt.Entry, of crdt.Edition) (why string) {
	l := force.Of(in.Limit, in.Policy)
	switch {
	case in.Taken != nil:
		return "not a whole bucket"
	case l == nil && of.Compare(force.Set.Edition) > 0:
		return "the limit is not known yet"
	case l == nil:
		return "" // it has been removed
	}
	holding := l.Holding(in.Bucket.Gen)
	switch {
	case holding == nil && in.Bucket.Gen < l.First && of == force.Set.Edition:
		return "" // its window is over
	case holding == nil && (l.Strict || of != force.Set.Edition):
		return "it is of another window"
	case holding == nil:
		return ""
	case !in.Bucket.WithinBounds(l.Window != crdt.NoWindow, maxStrictReading):
		return "it is invalid"
	}
	l = holding.For(string(in.Key))
	if id, _ := n.keep(l, in, false); id == 0 && l.Strict && !hasAccountRoom(l) {
		return "there is no memory for it"
	}
	return ""
}
