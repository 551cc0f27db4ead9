package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/store"
)

// Ask is a take from one of the limits that a request has to pass together.
type Ask struct {
	Key    string
	Report bool // it accompanies a report of usage, and starts no lockout
	// TakenAt is the time of the take that a refund to a sliding window gives back, in Unix milliseconds; 0: the newest takes.
	TakenAt int64
	// Deadline ends the wait for the coordinator early, unless it is zero. The asks of one operation
	// have the same.
	Deadline time.Time
	Decision
	Chain     Chain
	hasBucket bool       // DrawHere has opened one
	overdraft crdt.Milli // see store.Draw
}

// Prepare applies what is known about the customer k to an ask that has its Key, Limit and Cost. It gives Limit the customer's numbers, and
// sets Blocked, Exempt and TooLarge. The fast path skips it.
func (a *Ask) Prepare(n *Limiter, k *key.Key) {
	a.Limit, a.Blocked = a.Limit.ForCustomer(k.Bucket, k.Parts())
	a.Blocked = a.Blocked || a.Limit.AddressBlock(k).Blocked != ""
	a.Exempt = !a.Blocked && a.Limit.ExemptsCustomer(k.Parts())
	cost := max(1, a.Cost)
	hasNoCost := a.Limit.InFlight || a.Limit.CountWhen != nil
	if a.Blocked || a.Exempt || hasNoCost || cost <= a.Limit.Capacity.Whole() {
		return
	}
	if a.IsChain() {
		a.TooLarge = a.Limit.Base() > 0 && n.exceedsChain(a)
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
	n.start.Use()
	if !NeedsCoordinator(asks) {
		if ok = n.DrawHere(asks); ok || !NeedsCoordinator(asks) {
			return ok
		}
	}
	op := &Operation{Kind: OpTake}
	n.Coordinate(op, asks)
	return op.Allowed
}

// DrawHere is Draw from this node's buckets. If a spending chain turns out to reach a strict quota, it returns false, having done nothing but
// make NeedsCoordinator true.
func (n *Limiter) DrawHere(asks []Ask) (ok bool) {
	n.start.Use()
	if n.involvesChain(asks) {
		return n.drawChains(asks)
	}
	if len(asks) == 1 {
		if a := &asks[0]; a.usesBucket() && a.Limit == a.Limit.Default() && n.TryTake(&a.Decision, a.Key) {
			return a.Allowed
		}
	}
	if ok = n.drawBuckets(asks); !ok {
		n.noteDenials(asks)
	}
	return ok
}

func (n *Limiter) drawBuckets(asks []Ask) (ok bool) {
	draws := make([]store.Draw, 0, 4)
	if len(asks) > cap(draws) {
		draws = make([]store.Draw, 0, crdt.MaxGroupSize) // also on the stack, but slower to clear
	}
	for i := range asks {
		a := &asks[i]
		if a.isBan() {
			n.decideBan(a)
		} else if a.Limit.Locks != nil && a.needsTokens() {
			a.LockedFor, _ = n.lockout(a.Limit, a.Key)
		}
		draws = append(draws, store.Draw{Limit: a.Limit, Key: a.Key, Wanted: a.usesBucket(), Overdraft: a.overdraft, Outcome: store.Denied})
	}
	n.store.OpenAll(draws)
	ok = true
	for i := range asks {
		a := &asks[i]
		n.draw(a, &draws[i])
		ok = ok && (a.Allowed || a.Limit.Shadow && !a.Blocked)
	}
	for i := len(asks) - 1; i >= 0; i-- { // backwards, as one bucket may have been asked twice
		switch a, d := &asks[i], &draws[i]; {
		case ok && a.Allowed && a.isBan():
			d.Outcome = store.Allowed
		case a.Exempt, a.Allowed && a.Cost == 0:
			d.Outcome = store.Uncounted
		case a.Allowed && !ok:
			n.undo(a, d)
		case !a.Allowed && a.Limit.Shadow && !a.Blocked:
			a.Allowed, a.Untaken, d.Outcome = true, true, store.Shadow
		}
	}
	n.store.CloseAll(draws)
	locks := false
	for i := range asks {
		a := &asks[i]
		if a.isBan() {
			continue
		}
		if ok && a.Untaken {
			n.countExcess(&a.Decision, a.Key)
		}
		if a.TooLarge || a.mayWait() {
			n.waitFor(&a.Decision, a.Key)
			n.waitForEarlierAsks(a, asks[:i])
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

// usesBucket tells whether Draw needs the bucket.
func (a *Ask) usesBucket() bool { return a.needsTokens() && a.Limit.Effective() > 0 }

// needsTokens reports whether the key's tokens and its lockout decide the ask.
func (a *Ask) needsTokens() bool {
	return !a.Blocked && !a.Exempt && !a.TooLarge && !a.Undecided && !a.Limit.InFlight && a.Limit.CountWhen == nil
}

// draw decides one ask, whose bucket is open if it has one.
func (n *Limiter) draw(a *Ask, d *store.Draw) {
	a.capCost()
	noRoom := !d.Wanted && a.usesBucket()
	switch a.Limit, a.Shared, a.hasBucket = d.Limit, d.Shared, d.IsOpen(); {
	case a.Blocked || a.TooLarge || a.isBan():
	case a.Exempt:
		a.pass()
	case a.Limit.InFlight:
		if a.Level >= crdt.Token {
			a.Allowed, a.Level, d.Outcome = true, a.Level-crdt.Token, store.Allowed
		}
	case noRoom || a.Undecided:
		a.Undecided, d.Outcome = true, store.NoRoom
	case a.LockedFor > 0 && a.hasBucket:
		a.Level = d.Level()
	case a.hasBucket:
		a.Level = n.store.Take(d, a.want())
		if a.setOutcome(d.Outcome); a.Allowed && a.Cost == 0 && !a.Exempt { // at once, or a later take from the same bucket would lack this token
			n.undo(a, d)
		}
	}
}

func (n *Limiter) undo(a *Ask, d *store.Draw) {
	n.store.Undo(d, a.want())
	a.Level += a.want()
}

// Tightest is the answer that speaks for all: a block, a cost above the capacity, the denial with the longest wait, or else the limit that has
// room for the fewest further requests like this one. nil: all limits are in shadow mode, of which clients are told nothing but a block, or are bans that allow the request.
func Tightest(asks []Ask) (t *Ask) {
	for i := range asks {
		if a := &asks[i]; a.speaks() && (t == nil || a.tighter(&t.Decision)) {
			t = a
		}
	}
	return t
}

func (a *Ask) speaks() bool {
	return a.Blocked || !a.Limit.Shadow && (a.Limit.CountWhen == nil || !a.Allowed)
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
