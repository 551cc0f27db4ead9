package limiter

import (
	"errors"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
)

// Decision is the answer to a take or a credit.
type Decision struct {
	Allowed    bool
	Backup     bool   // served by the backup bucket
	Shared     bool   // served by an overflow bucket
	Untaken    bool   // refused by a limit in shadow mode, and so allowed; a quota counts the cost nevertheless
	Blocked    bool   // refused because its customer is blocked, whatever is left
	Exempt     bool   // allowed without taking, as the limit exempts the address
	TooLarge   bool   // the cost exceeds the capacity
	Undecided  bool   // denied because a strict limit has no coordinator, or there is no room for the bucket
	Limit      *Limit // in force
	Cost       int64  // tokens
	Level      crdt.Milli
	RetryAfter time.Duration // until the cost fits; 0 when allowed, api.Never if it never does
	ResetAfter time.Duration // until the cost fits, again if it was taken; 0 when it fits now
	LockedFor  time.Duration // what is left of a lockout, which denies the take

	fullAfter    time.Duration // of a sliding window, if its bucket was read; see FullAfter
	ofChain      bool          // Level is the sum of a spending chain
	chainWarnsAt uint8
}

// want is what has to be left for a take. A cost of 0 asks whether there is a token.
func (d *Decision) want() crdt.Milli { return crdt.Milli(max(1, d.Cost)) * crdt.Token }

// capCost reduces a cost that is above the largest capacity to one token more than that. It is still refused, and cannot overflow.
func (d *Decision) capCost() { d.Cost = min(d.Cost, int64(crdt.MaxCapacity/crdt.Token)+1) }

// Never tells whether waiting is of no use: the cost is more than the limit ever has, or what was used never comes back.
func (d *Decision) Never() bool {
	return d.TooLarge || d.Cost > d.Limit.Effective().Whole() && !d.Limit.Expires() && d.Limit.Then == "" || d.RetryAfter == api.Never
}

// WarnsAt is the largest share in the limit's warn_at, in percent, of which more is used; 0: none. For a spending chain, it is the largest
// of all its quotas.
func (d *Decision) WarnsAt() (share uint8) {
	if d.ofChain {
		return d.chainWarnsAt
	}
	return d.Limit.WarnsAt(d.Level)
}

// Warns tells whether more is used than the lowest of these shares.
func (d *Decision) Warns() bool { return d.WarnsAt() > 0 }

// ErrUnknownLimit is wrapped by the answer to a limit that is not in force.
var ErrUnknownLimit = errors.New("unknown limit")

// pass allows a take that takes nothing.
func (d *Decision) pass() { d.Allowed, d.Level = true, d.Limit.Capacity-d.Limit.Withheld }

// TryTake is the fast path for taking tokens from a single bucket. The caller sets d.Limit and d.Cost, and passes a normalized bucket key. TryTake
// writes the result to d, because a Decision is too large to be returned in registers.
//
// The return value reports whether TryTake made a decision, not whether the take was allowed: that is in d.Allowed. After a decision, d.Limit has the
// capacity and rate of the key's customer. If TryTake returns false, it has taken nothing and left d unchanged, and the caller must use the general
// path, Draw. That happens if the limit or the cost rules out the fast path (see Limit.Plain), if the cost exceeds the customer's own capacity, or if
// there is no memory for a new bucket.
//
// TryTake does no I/O, and does not allocate for a key that already has a bucket. It needs no account lookup either, because
// the bucket caches the customer's plan and block. It reads the system clock only for a bucket that fills within a few ticks.
func (n *Limiter) TryTake(d *Decision, key string) bool {
	n.start.Use()
	if !d.Limit.Plain(d.Cost) {
		return false
	}
	customerLimit, left, outcome := n.store.TryTake(d.Limit, key, d.want())
	if outcome == store.NoRoom { // also the outcome for a cost above the customer's capacity
		return false
	}
	d.Limit = customerLimit
	d.Level = left
	d.Allowed = true
	if outcome != store.Allowed { // anything but an ordinary take from the key's own bucket
		d.setOutcome(outcome)
		if outcome == store.Shadow { // the limit would deny the take, but is not enforced
			d.Allowed = true
			d.Untaken = true
			n.countExcess(d, key)
		}
		n.noteDenial(d, key)
	}
	if d.mayWait() {
		n.waitFor(d, key) // sets RetryAfter and ResetAfter
	}
	return true
}

func (d *Decision) setOutcome(o store.Outcome) {
	d.Allowed, d.Backup, d.Exempt, d.Blocked = o <= store.Uncounted, o == store.Backup, o == store.Uncounted, o == store.Blocked
}

// countExcess charges a quota in shadow mode for an allowed request that it would have denied. A limit that refills is not charged: a debt would
// make it report denials that it would not make if it were enforced. Caller holds no shard's lock.
func (n *Limiter) countExcess(d *Decision, key string) {
	if d.Limit.Window != crdt.NoWindow && !d.Shared && n.KnowsTime() {
		n.AdjustAt(d.Limit, key, d.Cost)
		d.Level -= crdt.Milli(d.Cost) * crdt.Token
	}
}
