package limiter

import (
	"github.com/openclaw/edge/crdt"
)

// An estimate that no longer fits into its quota will be paid by later ones, so it holds room
// there. A request can name any quota of a chain, and several chains can share their last quotas.
// So the room is computed from all quotas that lead to one, and not from the request's own chain.

// excess is the amount of estimates that do not fit into the current windows of some quotas, and
// into their previous windows.
type excess struct{ current, previous crdt.Milli }

// earlierMayHold reports whether a key has estimates in a quota that leads to l. It needs no lock.
func (n *Limiter) earlierMayHold(l *Limit, key string) bool {
	if n.estimates == nil {
		return false
	}
	for _, name := range l.Preceding() {
		q := n.Find(name)
		if q != nil && (n.estimates.MayPassOn(q, key) || n.earlierMayHold(q, key)) {
			return true
		}
	}
	return false
}

// heldRoom returns the room in l that a key's estimates in earlier quotas need. It locks the
// estimates if the caller has not.
func (n *Limiter) heldRoom(l *Limit, key string) crdt.Milli {
	if !n.earlierMayHold(l, key) {
		return 0
	}
	if n.locked != nil {
		n.estimates.Lock()
		defer n.estimates.Unlock()
	}
	return n.excessBefore(l, key, nil).current
}

// leaving returns a copy of an ask that must leave so much room in its bucket.
func (a *Ask) leaving(room crdt.Milli) Ask {
	part := *a
	part.overdraft = -room
	return part
}

// reportHeldRoom corrects the result of an ask that the method leaving has returned.
func (a *Ask) reportHeldRoom() {
	room := -a.overdraft
	if room > 0 && !a.Allowed && a.want() <= a.Level {
		a.RetryAfter = a.ResetAfter // without the random delay, which is for the end of a window
	}
	a.Level = max(min(0, a.Level), a.Level-room) // held room is no debt
	a.overdraft = 0
}

// excessBefore returns what the preceding quotas pass on to l. The asks in paid belong to the same
// request, and are paid first. This function and the following ones need the lock of the estimates.
func (n *Limiter) excessBefore(l *Limit, key string, paid []Ask) (sum excess) {
	for _, name := range l.Preceding() {
		q := n.Find(name)
		if q == nil {
			continue
		}
		in := n.excessBefore(q, key, paid)
		sum.current += max(0, in.current-n.spare(q, key, paid))
		previous := n.previousExcess(q, key, in.previous)
		if endedToo := l.Previous() != nil && !l.Start().Before(q.Start()); endedToo {
			sum.previous += previous
		} else {
			sum.current += previous
		}
	}
	return sum
}

// spare returns the tokens left in a quota. The result is negative by the estimates in it that no
// longer fit.
func (n *Limiter) spare(l *Limit, key string, paid []Ask) crdt.Milli {
	c := balances{n: 1, limits: [crdt.MaxChain]*Limit{l.Default()}}
	n.store.ReadChain(c.limits[:1], c.levels[:], key)
	c.deduct(key, paid)
	if c.levels[0] < 0 && n.estimates.MayPassOn(l, key) {
		return max(c.levels[0], -n.estimates.Held(l, key))
	}
	return max(0, c.levels[0])
}

// previousExcess returns how much does not fit into a quota's previous window, of its own estimates
// and those that are passed on to it.
func (n *Limiter) previousExcess(l *Limit, key string, passed crdt.Milli) crdt.Milli {
	estimates := passed
	if l.Previous() != nil && n.estimates.MayPassOn(l, key) {
		estimates += n.estimates.Held(l.Previous(), key)
	}
	if estimates == 0 {
		return 0
	}
	b := n.LookAt(l.Previous(), key)
	return min(estimates, max(0, passed+b.Used-b.ToppedUp-l.For(key).Base()))
}

// readHeldRoom fills in c.heldInFirst and c.heldOutside.
func (n *Limiter) readHeldRoom(c *balances, key string, paid []Ask) {
	if !n.earlierMayHold(c.limits[c.n-1], key) {
		return
	}
	var free crdt.Milli
	for i, l := range c.limits[:c.n] {
		room := n.excessBefore(l, key, paid).current
		free += max(0, c.levels[i]-room)
		if i == 0 {
			c.heldInFirst = room
		}
	}
	left, _ := c.remaining()
	c.heldOutside = max(0, left-free)
}
