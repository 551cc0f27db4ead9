package limiter

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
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
	OpShare  // merge a charge or a settlement that the sender has applied to its own state
	OpCharge // only with a Key
	OpRefund // of the take with a Key
)

// Repeat says whether an operation with a Key was known. It is for use within this module.
type Repeat uint8

// The numbers are part of the wire format.
const (
	First Repeat = iota
	Again
	Unknown // a refund has found no take
	Ended   // the take was refunded, or the reservation has ended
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
	Key          [12]byte          // a hash of the request, if it has an idempotency key

	Repeat  Repeat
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
func (n *Limiter) HasStrict() bool { return n.store.InForce().HasStrict }

// NeedsCoordinator tells whether an ask is for a strict limit that could deny it.
func NeedsCoordinator(asks []Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && !a.Exempt && !a.Limit.Unlimited || a.Chain.ReachesStrict {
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
	for i := range copy(asks, op.Asks) {
		asks[i].noteChainWarning()
	}
	return true
}

// Forward has the coordinator carry out an operation, and reports whether it was decided. It is for use within this module.
func Forward(n *Limiter, op *Operation) bool { return n.forward(op, op.Asks) }

// Coordinate has the coordinator decide a take or a reservation, and sets the result in op and asks. Without a decision, it is denied.
func (n *Limiter) Coordinate(op *Operation, asks []Ask) {
	for i := range asks {
		asks[i].capCost()
	}
	mayBeReplay := op.Key != [12]byte{} && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Blocked }) // the capacity may have been lowered since
	if (mayBeReplay || !deniedOutright(asks)) && n.forward(op, asks) {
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
		if asks[i].IsChain() {
			ReadChain(n, &asks[i])
		}
	}
	n.Repeat(asks, 0)
	n.noteDenials(asks)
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
	Detail: "the leader of strict limits did not confirm this request, so it may or may not have been applied; check the usage before you retry"}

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
			n.creditHere(a)
		}
	}
}

// Share sends the buckets of a charge, or the reservations of a settlement, to the coordinator, so that the next decision sees them. If there is
// none, gossip delivers them later. Merging is idempotent, so unlike a forwarded charge, this cannot count twice. It returns false if a
// strict limit needed the coordinator's confirmation, and did not get it.
func (n *Limiter) Share(asks []Ask, ids []reservations.ID) (confirmed bool) {
	if len(ids) == 0 && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Limit.Strict || a.Chain.ReachesStrict }) {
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

// AfterStored is Coordinator.AfterStored.
//
// Deprecated: A refund and its record are committed together.
func (n *Limiter) AfterStored(id reservations.ID, refund func()) {
	n.cfg.Coordinator.AfterStored(id, refund)
}

// PackAsks returns the buckets and lockouts of asks as one batch.
func (n *Limiter) PackAsks(asks []Ask) []byte {
	all := make([]bucketOf, 0, len(asks))
	for i := range asks {
		if a := &asks[i]; !slices.Contains(all[max(0, len(all)-32):], bucketOf{a.Limit, a.Key}) { // otherwise it is a hot key
			all = append(all, bucketOf{a.Limit, a.Key})
			if a.Limit.Locks != nil {
				all = append(all, bucketOf{a.Limit.Locks, a.Limit.Shown(a.Key)})
			}
		}
	}
	return append(n.pack(math.MaxInt32, all...), nil)[0]
}

// PackStrict returns a batch of at most size bytes with strict buckets from one of so many parts of the table, from a cursor on. next is the
// cursor for the rest, or 0.
func (n *Limiter) PackStrict(part, parts int, cursor uint32, size int) (batch []byte, next uint32) {
	return n.store.PackStrict(part, parts, cursor, size)
}

// StoreStrict merges a batch. Unlike a merge from gossip, it returns an error if it drops a bucket that a strict limit needs.
func (n *Limiter) StoreStrict(batch []byte) error {
	return n.store.MergeCommitted(store.Committed{Batch: batch, Made: n.Now()})
}
