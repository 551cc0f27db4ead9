package limiter

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
)

// One node of the cluster, the leader, carries out all operations on strict limits (see
// node/internal/strict). This package calls it the coordinator. Methods whose names end in Here
// work on the local buckets without forwarding, which is what the coordinator needs.

// OpKind is the type of an Operation. Its values are part of the wire format.
type OpKind uint8

// The kinds of operation.
const (
	OpTake OpKind = iota
	OpReserve
	OpCredit
	OpReset
	OpShare  // merge a charge or a settlement that the sender has applied to its own state
	OpCharge // used only with an idempotency key, see Operation.Key
	OpRefund // refund the take that had the same idempotency key
	OpRenew  // renew the reservation ID for TTL; the Cost of each ask is the usage of one limit
)

// Repeat says whether the coordinator had already seen an operation's idempotency key.
type Repeat uint8

// The values of Repeat are part of the wire format.
const (
	First   Repeat = iota // the key is new
	Again                 // the operation repeats an earlier one
	Unknown               // a refund has found no take
	Ended                 // the take was refunded, or the reservation has ended
)

// Takes reports whether the operation takes tokens, and so can be denied.
func (k OpKind) Takes() bool { return k <= OpReserve }

// Operation is a request to the coordinator, and its result.
type Operation struct {
	Kind         OpKind
	Asks         []Ask
	Group        string            // for OpReserve: the name that the reservation is made under
	TTL          time.Duration     // for OpReserve: how long the reservation stays open
	Reservations []reservations.ID // for OpShare: the reservations to send
	Key          [12]byte          // a hash of the request, if it has an idempotency key

	Repeat  Repeat
	Allowed bool
	ID      string // the ID of the reservation that OpReserve has made
	Expires time.Time
}

// Coordinator is this node's connection to the coordinator.
type Coordinator interface {
	// Forward sends an operation to the coordinator, and stores the result in it. It returns false
	// if it gets no decision.
	Forward(*Operation) bool
	// Coordinates reports whether this node is the coordinator.
	Coordinates() bool
	// Available reports whether this node can reach a coordinator.
	Available() bool
}

// HasStrict reports whether any active limit is strict.
func (n *Limiter) HasStrict() bool { return n.store.InForce().HasStrict }

// NeedsCoordinator reports whether any of the asks involves a strict limit that could deny it.
func NeedsCoordinator(asks []Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && !a.Exempt && !a.Limit.Unlimited || a.Chain.ReachesStrict {
			return true
		}
	}
	return false
}

// forward sends an operation on asks to the coordinator, and reports whether it was decided. If so,
// it copies the results to asks. Otherwise asks is unchanged.
func (n *Limiter) forward(op *Operation, asks []Ask) bool {
	op.Asks = slices.Clone(asks) // clone, so that asks does not escape and ordinary takes can keep it on the stack
	if n.cfg.Coordinator == nil || !n.cfg.Coordinator.Forward(op) {
		return false
	}
	for i := range copy(asks, op.Asks) {
		asks[i].noteChainWarning()
	}
	if op.Kind.Takes() {
		n.sumExemptChains(asks)
	}
	return true
}

// sumExemptChains completes the coordinator's result of a take. For the spending chain of an exempt
// address, that has the level, but can lack the sums.
func (n *Limiter) sumExemptChains(asks []Ask) {
	for i := range asks {
		if a := &asks[i]; a.Exempt && a.Limit.Then != "" && !a.Chain.Summed {
			level := a.Level
			ReadChain(n, a)
			a.Level = level
		}
	}
}

// Forward has the coordinator carry out an operation, and reports whether it was decided.
func Forward(n *Limiter, op *Operation) bool { return n.forward(op, op.Asks) }

// Coordinate asks the coordinator to decide a take or a reservation, and stores the result in op
// and asks. If it gets no decision, the request is denied.
func (n *Limiter) Coordinate(op *Operation, asks []Ask) {
	for i := range asks {
		asks[i].capCost()
	}
	// A retry with an idempotency key is forwarded even if its cost exceeds the capacity, which may
	// have been lowered since the first attempt.
	mayBeReplay := op.Key != [12]byte{} && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Blocked })
	if (mayBeReplay || !deniedOutright(asks)) && n.forward(op, asks) {
		return
	}
	op.Allowed = false
	op.ID = ""
	n.denyHere(asks)
}

// deniedOutright reports whether a take is denied regardless of its buckets, because a customer is
// blocked or a cost exceeds an enforced capacity.
func deniedOutright(asks []Ask) bool {
	return slices.ContainsFunc(asks, func(a Ask) bool { return a.Blocked || a.TooLarge && !a.Limit.Shadow })
}

// denyHere denies a take that the coordinator has not decided.
func (n *Limiter) denyHere(asks []Ask) {
	denied := deniedOutright(asks)
	for i := range asks {
		a := &asks[i]
		switch {
		case a.Blocked || a.TooLarge && !a.Limit.Shadow:
			n.Waits(&a.Decision)
		case denied || !NeedsCoordinator(asks[i:i+1]):
			a.pass()
		default:
			a.Undecided = true
			n.Waits(&a.Decision)
		}
		if a.Limit.Then != "" {
			ReadChain(n, a)
		}
	}
	n.Repeat(asks, 0)
	n.noteDenials(asks)
}

// Repeat accounts for denials that this node's buckets did not decide, such as a cached denial from
// the leader. It counts them in the statistics, and shortens their waits by the parameter passed,
// which is the age of the decision.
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

// GiveBack credits (OpCredit) or resets (OpReset) the buckets of asks. If any limit is strict, the
// coordinator does it. A credit sets each Cost to the number of tokens actually credited.
func (n *Limiter) GiveBack(kind OpKind, asks []Ask) error {
	if !slices.ContainsFunc(asks, func(a Ask) bool { return a.Limit.Strict }) {
		n.GiveBackHere(kind, asks)
	} else if !n.forward(&Operation{Kind: kind}, asks) {
		return errUndecided
	}
	return nil
}

// GiveBackHere is like GiveBack, but always uses this node's buckets.
func (n *Limiter) GiveBackHere(kind OpKind, asks []Ask) {
	for i := range asks {
		a := &asks[i]
		if kind == OpReset {
			n.ResetKey(a.Limit, a.Key)
		} else {
			n.creditHere(a)
		}
	}
}

// Share sends the buckets of a charge, or the reservations of a settlement, to the coordinator, so
// that its next decision includes them. If no coordinator is reachable, gossip delivers them later.
// Merging is idempotent, so unlike a forwarded charge, this cannot count twice. Share returns false
// if a strict limit needed the coordinator's confirmation and did not get it.
func (n *Limiter) Share(asks []Ask, ids []reservations.ID) (confirmed bool) {
	if len(ids) == 0 && !slices.ContainsFunc(asks, func(a Ask) bool { return a.Limit.Strict || a.Chain.ReachesStrict }) {
		return true
	}
	op := &Operation{Kind: OpShare, Reservations: ids}
	return n.forward(op, slices.Clone(asks)) && op.Allowed
}

// Coordinates reports whether this node is the coordinator, and whether it can reach a coordinator.
func (n *Limiter) Coordinates() (here, available bool) {
	c := n.cfg.Coordinator
	return c != nil && c.Coordinates(), c != nil && c.Available()
}

// PackAsks returns the buckets and lockouts of asks as one batch.
func (n *Limiter) PackAsks(asks []Ask) []byte {
	all := make([]bucketOf, 0, len(asks))
	for i := range asks {
		a := &asks[i]
		recent := all[max(0, len(all)-32):]
		if slices.Contains(recent, bucketOf{a.Limit, a.Key}) {
			continue // a hot key appears many times, and need not be packed again
		}
		all = append(all, bucketOf{a.Limit, a.Key})
		if a.Limit.Locks != nil {
			all = append(all, bucketOf{a.Limit.Locks, a.Limit.Shown(a.Key)})
		}
	}
	return append(n.pack(math.MaxInt32, all...), nil)[0]
}

// PackStrict encodes buckets of strict limits as a batch of at most size bytes. The bucket table is
// divided into as many ranges as the parameter parts says, and one call scans the range with index
// part, starting at cursor. The result next is the cursor for the following call, or 0 at the end
// of the range.
func (n *Limiter) PackStrict(part, parts int, cursor uint32, size int) (batch []byte, next uint32) {
	return n.store.PackStrict(part, parts, cursor, size)
}
