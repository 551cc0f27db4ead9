package limiter

import (
	"math/bits"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/limit"
)

// Ask is a take from one of the limits that a request has to pass together.
type Ask struct {
	Key    string
	Report bool // it accompanies a report of usage, and starts no lockout
	Decision
	at spot // while it is answered
}

// Prepare applies what is known about the customer k to an ask that has its Key, Limit and Cost. It gives Limit the customer's numbers, and
// sets Blocked, Exempt and TooLarge. The decision service and the calls of direct.go share it; the fast path skips it. It is for use within
// this module.
func (a *Ask) Prepare(n *Limiter, k *key.Key) {
	a.Limit, a.Blocked = a.Limit.ForCustomer(k.Bucket, k.Parts())
	a.Exempt = !a.Blocked && a.Limit.ExemptsCustomer(k.Parts())
	cost := max(1, a.Cost)
	if a.Blocked || a.Exempt || a.Limit.InFlight || cost <= a.Limit.Capacity.Whole() {
		return
	}
	b := n.LookAt(a.Limit, a.Key) // the bucket may hold top-ups
	a.Limit, a.Level = b.Limit, b.Level
	prepaid := b.Limit.Base() == 0 && !b.Limit.Sized() // a low balance is not the caller's mistake
	a.TooLarge = cost > b.Limit.Effective().Whole() && !prepaid
}

// Draw takes from all limits or from none, atomically, and counts the result. If ok is false, those asks are not Allowed whose limit denies.
//
// It applies no policy: the caller has set Blocked, Exempt and TooLarge, and such asks touch no bucket. A limit in shadow mode denies only
// blocked customers. A cost of 0 takes nothing, and requires that a token is left. A concurrency limit has no bucket: the caller
// sets Level to its free slots.
//
// If a limit is strict, Draw waits for the coordinator.
func (n *Limiter) Draw(asks []Ask) (ok bool) {
	if NeedsCoordinator(asks) {
		op := &Operation{Kind: OpTake}
		n.Coordinate(op, asks)
		return op.Allowed
	}
	return n.DrawHere(asks)
}

// DrawHere is Draw from this node's buckets.
func (n *Limiter) DrawHere(asks []Ask) (ok bool) {
	for i := range asks {
		if a := &asks[i]; a.Limit.Locks != nil && a.usesBucket() {
			a.LockedFor = n.lockedFor(a.Limit, a.Key)
		}
	}
	shards := n.lockTogether(asks)
	ok = true
	for i := range asks {
		a := &asks[i]
		a.capCost()
		switch {
		case a.Blocked || a.TooLarge:
		case a.Exempt:
			a.pass()
		case a.Limit.InFlight:
			if a.Level >= crdt.Token {
				a.Allowed, a.Level = true, a.Level-crdt.Token
			}
		case a.LockedFor > 0 && a.at.entry != nil:
			a.Level = a.at.LevelAt(&a.Limit.Definition, a.Limit.Reading())
		case a.at.entry != nil:
			if a.Limit.Varies() { // an overflow bucket has the limit's own numbers
				a.Limit, a.Blocked = a.at.of(a.Limit)
			}
			a.at.touched = a.at.Touched
			a.at.changed = n.draw(&a.Decision, a.at.row, n.readingFor(a.Limit))
			if a.Allowed && a.Cost == 0 && !a.Exempt { // at once, or a later take from the same bucket would lack this token
				n.undo(a)
			}
		}
		ok = ok && (a.Allowed || a.Limit.Shadow && !a.Blocked)
	}
	for i := len(asks) - 1; i >= 0; i-- { // backwards, as one bucket may have been asked twice
		switch a := &asks[i]; {
		case a.Exempt, a.Allowed && a.Cost == 0:
		case a.Allowed && !ok:
			n.undo(a)
		case a.Allowed && a.Limit.InFlight:
			a.at.shard.counting(a.Limit.Index).allowed++
		default:
			n.note(&a.Decision, a.at.row, a.at.changed)
		}
	}
	n.table.unlock(shards)
	locks := false
	for i := range asks {
		a := &asks[i]
		if ok && a.Untaken {
			n.countExcess(&a.Decision, a.Key)
		}
		if a.TooLarge || a.mayWait() {
			n.waitFor(&a.Decision, a.Key)
		}
		if a.LockedFor > 0 {
			a.waitForLockout()
		}
		locks = locks || a.Limit.Locks != nil
	}
	if locks {
		n.updateLockouts(asks, ok)
	}
	return ok
}

// readingFor returns the reading of the refill clock at which to take from a limit.
func (n *Limiter) readingFor(l *Limit) crdt.Instant {
	if l.FillsQuickly() && !l.Strict {
		return n.refill.Interpolate(l.Policy, limit.TwoTicks)
	}
	return l.Reading()
}

// usesBucket tells whether Draw needs the bucket.
func (a *Ask) usesBucket() bool {
	return !a.Blocked && !a.Exempt && !a.TooLarge && !a.Undecided && !a.Limit.InFlight && a.Limit.Effective() > 0
}

// spot is where a question's bucket is, and what its take did there.
type spot struct {
	hash uint64
	row
	changed dirty
	touched crdt.Instant // before the take
}

// lockTogether locks the shards of all buckets, and finds or makes these. For a new one another may have to go, which may be one of
// them. A key that has none after all shares an overflow bucket, as all keys without memory do, and other shards have to be locked.
func (n *Limiter) lockTogether(asks []Ask) (shards uint64) {
	for {
		shards = 0
		var hash uint64
		for i := range asks {
			a := &asks[i]
			if i == 0 || a.bucket() != asks[i-1].bucket() {
				hash = n.table.hash(a.bucket())
			}
			a.at.hash = hash
			shards |= 1 << shardNumber(hash)
		}
		n.table.lock(shards)
		created := false
		for i := range asks {
			a := &asks[i]
			s := n.table.shard(a.at.hash)
			if !a.usesBucket() {
				a.at.row = row{shard: s} // where it is counted
			} else if a.at.row = s.find(a.at.hash, a.Limit.ID, a.bucket()); a.at.entry == nil {
				a.at.row, created = n.table.create(s, a.Limit, a.Limit.Reading(), a.bucket()), true
			}
		}
		if !created {
			return shards
		}
		missing := false
		for i := range asks {
			a := &asks[i]
			switch {
			case !a.usesBucket() || a.Shared || a.at.entry != nil && a.at.key == a.Key && a.at.limit == a.Limit.ID:
			case hasAccountRoom(a.Limit) && a.Limit.HasAccount(a.Key): // it keeps a bucket of its own
				s := n.table.shard(a.at.hash)
				if a.at.row = s.find(a.at.hash, a.Limit.ID, a.Key); a.at.entry == nil {
					a.at.row = n.table.admit(s, a.Limit, a.Limit.Reading(), a.Key)
				}
			case a.Limit.Strict && !a.Limit.Unlimited:
				a.Undecided, a.at.row = true, row{shard: n.table.shard(a.at.hash)}
			default:
				a.Shared, missing = true, true
			}
		}
		if !missing {
			return shards
		}
		n.table.unlock(shards)
	}
}

// bucket is the key of the bucket that serves a question.
func (a *Ask) bucket() string {
	if a.Shared {
		return limit.OverflowKey(a.Key)
	}
	return a.Key
}

// lock locks a set of shards. The order is that of the bits, for everybody: so nobody waits in a circle.
func (t *table) lock(shards uint64) {
	for ; shards != 0; shards &= shards - 1 {
		t.shards[bits.TrailingZeros64(shards)].mu.Lock()
	}
}

func (t *table) unlock(shards uint64) {
	for ; shards != 0; shards &= shards - 1 {
		t.shards[bits.TrailingZeros64(shards)].mu.Unlock()
	}
}

// undo gives back what a take has taken. Nobody has heard of it, as the shard has been locked since.
func (n *Limiter) undo(a *Ask) {
	switch {
	case a.Limit.InFlight:
	case a.Backup:
		b := a.at.shard.backup[a.at.place]
		b.level += a.want()
		a.at.shard.backup[a.at.place] = b
	default:
		a.at.Undo(a.want(), a.at.touched)
	}
	a.Level += a.want()
}

// Tightest is the answer that speaks for all: a block, a cost above the capacity, the denial with the longest wait, or else the limit that has
// room for the fewest further requests like this one. nil: all limits are in shadow mode, of which clients are told nothing but a block.
func Tightest(asks []Ask) (t *Ask) {
	for i := range asks {
		if a := &asks[i]; (!a.Limit.Shadow || a.Blocked) && (t == nil || a.tighter(&t.Decision)) {
			t = a
		}
	}
	return t
}

func (d *Decision) tighter(o *Decision) bool {
	switch {
	case d.Allowed != o.Allowed:
		return !d.Allowed
	case d.Allowed:
		return d.Level/d.want() < o.Level/o.want()
	case d.Blocked != o.Blocked:
		return d.Blocked
	case d.Blocked:
		return o.Limit.Shadow
	case d.TooLarge != o.TooLarge:
		return d.TooLarge
	case d.Never() != o.Never():
		return d.Never()
	}
	return d.RetryAfter > o.RetryAfter
}
