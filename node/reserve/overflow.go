package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// A record whose estimate an overflow bucket has paid has the customer's key and a mark: see reservations.Reservation.MarkOverflow. All changes
// up to the estimate go to that bucket, even if the key has its own by then. Usage above the estimate counts as a charge does.

// overflowMarksSince is the gossip version from which nodes read the mark.
const overflowMarksSince = 9

// marksOverflow reports whether all members read the mark. Until they do, an estimate from an overflow bucket is recorded as Apart.
func (r *Reservations) marksOverflow() bool {
	return !slices.ContainsFunc(r.View().Members, func(m gossip.Member) bool { return m.Version < overflowMarksSince })
}

// noteOverflow sets Chain.Overflow of an ask that has just been drawn to the shares whose records get the mark. A limit without a chain has one share.
func (r *Reservations) noteOverflow(a *limiter.Ask) {
	if !a.IsChain() {
		a.Chain.Overflow = [crdt.MaxChain]bool{a.Shared && !a.Untaken}
	}
	if hasOverflowShare(a) && !r.marksOverflow() {
		a.Chain.Overflow = [crdt.MaxChain]bool{}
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

// outsideOverflow returns the part of a change that does not concern the overflow bucket of a marked record. The change has brought the account to
// net. An account exceeds the estimate after usage above it, or if several nodes have taken the estimate.
func (rec *reservation) outsideOverflow(net, more int64) int64 {
	held := rec.Cost
	if more < 0 {
		held *= rec.OverflowTakes()
	}
	return max(0, net-held) - max(0, net-more-held)
}
