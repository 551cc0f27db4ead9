package limiter

import (
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/limit"
)

// The functions in this file remain because they were part of a release. They take bucket keys,
// which they do not normalize. No front end uses them.

// Ask returns one Ask for each limit of a group, or for a single limit. keyOf returns the bucket
// key for a limit. The error is ErrUnknownLimit, an *api.Refusal, or an error from keyOf.
//
// Deprecated: Use node.Node.Decide.
func (n *Limiter) Ask(name string, cost int64, keyOf func(l *Limit) (string, error)) ([]Ask, error) {
	n.start.Wait()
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

// TakeFrom takes tokens from a bucket. The caller sets d.Limit and d.Cost, and TakeFrom writes the
// decision to d.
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

// TakeTogether calls Screen on each ask, and then Draw.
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

// Screen sets Blocked and Exempt from the bucket's key alone. It therefore cannot recognize an
// address that was hashed because the key was long, or the customer of a composite key with too few
// parts.
//
// Deprecated: Use node.Node.Decide, or AskOne, whose result is screened.
func (a *Ask) Screen() {
	a.Blocked = a.Limit.Blocked(a.Key) != nil
	a.Exempt = !a.Blocked && a.Limit.Exempts(a.Key)
}

// Resize sets the capacity and rate of an ask for a caller-sized limit.
//
// Deprecated: Set Capacity and RefillRate in the request to node.Node.Decide.
func (a *Ask) Resize(size limit.Size) error {
	l, err := a.Limit.In(size)
	if err == nil {
		a.Limit = l
		a.Key = l.SizedKey(l.Shown(a.Key))
		a.TooLarge = false
	}
	return err
}

// Impossible returns an error for a blocked customer, or for a cost that one of the limits could
// never allow.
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

// ChargeTogether charges all asks, or none if it returns an error. The asks may predate a reload,
// because they were made before the work that is being charged, so it looks up their limits again
// by name.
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

// CreditTo is like Credit, but reads the limit and the amount from d, and writes the result to d.
// If a strict limit has no coordinator, d.Allowed is false.
//
// Deprecated: Use Credit.
func (n *Limiter) CreditTo(d *Decision, key string) {
	asks := []Ask{{Key: key, Decision: *d}}
	err := n.GiveBack(OpCredit, asks)
	*d = asks[0].Decision
	d.Allowed = err == nil
}

// Settled is the name that CaughtUp had in an earlier release. It has nothing to do with settling
// reservations.
//
// Deprecated: Use CaughtUp.
func (n *Limiter) Settled() bool { return n.CaughtUp() }
