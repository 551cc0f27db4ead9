package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// If an overflow bucket has paid a reservation's estimate, the record keeps the customer's key, and
// is marked by reservations.Reservation.MarkOverflow. Refunds and charges within the estimate then
// go to the overflow bucket, even if the key has its own bucket by then. Usage above the estimate
// is treated like a new charge for the key.

// noteOverflow is called after a take, or the charge of a spending chain. It leaves
// a.Chain.Overflow true for each quota whose record has to be marked as paid by an overflow bucket.
// A limit without a spending chain uses the first element.
func noteOverflow(a *limiter.Ask) {
	if !a.IsChain() {
		a.Chain.Overflow = [crdt.MaxChain]bool{a.Shared && !a.Untaken}
	}
}

func hasOverflowShare(a *limiter.Ask) bool { return a.Chain.Overflow != [crdt.MaxChain]bool{} }

// isOverflowShare reports whether an overflow bucket has paid the share of one quota in an ask's chain.
func (r *Reservations) isOverflowShare(a *limiter.Ask, quota string) bool {
	if !hasOverflowShare(a) {
		return false
	}
	at := slices.IndexFunc(r.chainOf(a.Limit.Name), func(l *limiter.Limit) bool { return l.Name == quota })
	return at >= 0 && a.Chain.Overflow[at]
}

func (rec *reservation) inOverflow() bool { return rec.OverflowTakes() > 0 }

// bucketKey returns the key of the bucket that has paid a record's estimate.
func (rec *reservation) bucketKey() string {
	if rec.inOverflow() {
		return limit.OverflowKey(rec.Key)
	}
	return rec.Key
}

// outsideOverflow returns how much of a charge or refund belongs to the key's own bucket, for a
// record whose estimate an overflow bucket has paid. The parameter more is the change, and net is
// the total that the record has paid after it. Only the part above the estimate belongs to the
// key's bucket. If several nodes have each taken the estimate, a refund first allows for all of
// those takes, which are in the overflow bucket too.
func (rec *reservation) outsideOverflow(net, more int64) int64 {
	held := rec.Cost
	if more < 0 {
		held *= rec.OverflowTakes()
	}
	return max(0, net-held) - max(0, net-more-held)
}
