package limiter

import (
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/limit"
)

// These released calls work on the keys of buckets, which they do not normalize. No front end uses them.

// Ask returns one Ask for each limit of a group, or for a single limit. keyOf returns the key of its bucket. The error is ErrUnknownLimit, an
// *api.Refusal or that of keyOf.
//
// Deprecated: Use node.Node.Decide.
func (n *Limiter) Ask(name string, cost int64, keyOf func(l *Limit) (string, error)) ([]Ask, error) {
	limits := n.Named(name)
	if limits == nil {
		return nil, unknown(name)
	}
	for _, l := range limits {
		if err := l.Unsupported(); err != nil {
			return nil, err
		}
	}
	asks := make([]Ask, len(limits))
	for i, l := range limits {
		bucket, err := keyOf(l)
		if err != nil {
			return nil, err
		}
		if err := key.Validate(bucket); err != nil {
			return nil, api.Refuse("%v", err)
		}
		l, bucket = l.Asked(bucket)
		asks[i] = Ask{Key: bucket, Decision: Decision{Limit: l, Cost: cost}}
	}
	return asks, nil
}

// TakeFrom takes from a bucket. d has the limit and the cost, and receives the decision.
//
// Deprecated: Use Take.
func (n *Limiter) TakeFrom(d *Decision, bucket string) {
	if !n.TryTake(d, bucket) {
		asks := [1]Ask{{Key: bucket, Decision: *d}}
		n.TakeTogether(asks[:])
		*d = asks[0].Decision
		return
	}
	LogDenials(n, []Ask{{Key: bucket, Decision: *d}}, nil)
}

// TakeTogether is Draw, after Screen for each ask.
//
// Deprecated: Use node.Node.Decide.
func (n *Limiter) TakeTogether(asks []Ask) (ok bool) {
	for i := range asks {
		asks[i].Screen()
	}
	ok = n.Draw(asks)
	LogDenials(n, asks, nil)
	return ok
}

// Screen sets Blocked and Exempt from the bucket's key. It misses an address that was hashed because the key was long, and the customer of
// a key with too few parts.
//
// Deprecated: Use node.Node.Decide, or AskOne, whose result is screened.
func (a *Ask) Screen() {
	a.Blocked = a.Limit.Blocked(a.Key) != nil
	a.Exempt = !a.Blocked && a.Limit.Exempts(a.Key)
}

// Resize gives an ask for a caller-sized limit its capacity and rate.
//
// Deprecated: Set Capacity and RefillRate in the request to node.Node.Decide.
func (a *Ask) Resize(size limit.Size) error {
	l, err := a.Limit.In(size)
	if err == nil {
		a.Limit, a.Key, a.TooLarge = l, l.SizedKey(l.Shown(a.Key)), false
	}
	return err
}

// Impossible returns an error for a blocked customer, or for a cost that one of the limits could never allow.
//
// Deprecated: Use node.Node.Decide, whose result has the reason for a denial.
func Impossible(asks []Ask) error {
	for i := range asks {
		a := &asks[i]
		if err := a.Limit.Blocked(a.Key); err != nil {
			return err
		}
		if a.Never() && !a.Limit.Shadow {
			return api.ExceedsCapacity(a.Limit.Name, a.Cost, max(a.Limit.Effective(), a.Chain.Capacity).Whole())
		}
	}
	return nil
}

// ChargeTogether charges all that asks names, or on an error nothing. The asks may be as old as the work that is charged, so it charges the limits
// that have their names now.
//
// Deprecated: Use Charge for each limit.
func (n *Limiter) ChargeTogether(asks []Ask) error {
	for i := range asks {
		if err := n.MayCharge(asks[i].Limit); err != nil {
			return err
		}
	}
	set := n.InForce()
	for i := range asks {
		a := &asks[i]
		n.AdjustAt(set.Find(a.Limit.Name), a.Key, a.Cost)
	}
	n.Share(asks, nil)
	return nil
}

// CreditTo answers d, which names a limit and a cost, as Credit does. If a strict limit has no coordinator, d is not Allowed.
//
// Deprecated: Use Credit.
func (n *Limiter) CreditTo(d *Decision, key string) {
	asks := []Ask{{Key: key, Decision: *d}}
	err := n.GiveBack(OpCredit, asks)
	*d = asks[0].Decision
	d.Allowed = err == nil
}

// Settled is CaughtUp, by the name that was released. It is not about reservations.
//
// Deprecated: Use CaughtUp.
func (n *Limiter) Settled() bool { return n.CaughtUp() }
