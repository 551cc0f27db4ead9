package limiter

import (
	"fmt"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/denials"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/limit"
)

// This file has the calls for Go programs, which node.Node promotes. They name one limit and one key. Like node/internal/decision, which serves
// the other front ends, they validate the key with package key and screen the customer with Ask.Prepare.

// Take takes cost whole tokens from the key's bucket, or tells how long to wait. It does no I/O, and on a known key allocates nothing. An empty
// bucket is a Decision that is not Allowed. The error is ErrUnknownLimit or an *api.Refusal, whose Reason is set for a blocked customer and for a
// cost above the capacity: these are denials, and a caller must not fail open on them.
//
// The parts of a composite key are joined by |. A key with another number of parts is blocked and exempted as its first part.
func (n *Limiter) Take(name, text string, cost int64) (d Decision, err error) {
	set := n.store.InForce() // InForce is not inlined
	d.Limit, d.Cost = set.Find(name), cost
	if d.Limit == nil || !key.IsBucket(&d.Limit.KeySpec, text) || !n.TryTake(&d, text) {
		return n.takeSlowly(set, name, text, cost)
	}
	if !d.Allowed || d.Untaken {
		n.logDenial(&d, text, denials.Request{})
	}
	if d.Blocked {
		return d, d.Limit.Blocked(text)
	}
	return d, nil
}

// takeSlowly is Take for a key that needs normalization, or a limit without a fast path.
func (n *Limiter) takeSlowly(set *limit.InForce, name, text string, cost int64) (Decision, error) {
	if n.cfg.Decide != nil {
		return n.cfg.Decide(name, text, cost)
	}
	a, k, err := newAsk(set, name, text, cost)
	if skipsShadow(&a, err) {
		a.pass()
		return a.Decision, nil
	} else if err != nil {
		return Decision{}, err
	}
	if k.Lossy || !n.TryTake(&a.Decision, a.Key) {
		a.Prepare(n, &k)
		if a.Limit.InFlight && !a.Blocked {
			if !a.Limit.Shadow {
				return Decision{}, errNeedsReserve(name)
			}
			a.Exempt = true
		}
		asks := [1]Ask{a}
		if n.Draw(asks[:]) && a.Limit.Strict && !a.Exempt && !NeedsCoordinator(asks[:]) { // an unlimited customer's take was counted here
			n.Share(asks[:], nil)
		}
		a = asks[0]
	}
	LogDenials(n, []Ask{a}, nil)
	return a.Decision, a.refusal(&k)
}

// Check returns the error that Take would return, and takes nothing.
func (n *Limiter) Check(name, text string, cost int64) error {
	a, err := n.AskOne(name, text, cost)
	if err == nil && a.Limit.InFlight && !a.Limit.Shadow {
		return errNeedsReserve(name)
	}
	return err
}

// AskOne returns a prepared Ask for one limit, which may be a concurrency limit. Its errors are those of Take. With a denial, it also returns the Ask.
func (n *Limiter) AskOne(name, text string, cost int64) (Ask, error) {
	a, k, err := newAsk(n.InForce(), name, text, cost)
	if skipsShadow(&a, err) {
		return a, nil
	} else if err != nil {
		return Ask{}, err
	}
	a.Prepare(n, &k)
	return a, a.refusal(&k)
}

// askBucket is AskOne for the calls that need a bucket, and that neither a block nor the capacity stops.
func (n *Limiter) askBucket(name, text string, cost int64) (Ask, error) {
	a, k, err := newAsk(n.InForce(), name, text, cost)
	switch {
	case err != nil:
		return Ask{}, err
	case a.Limit.InFlight:
		return Ask{}, errNeedsReserve(name)
	}
	a.Prepare(n, &k)
	a.Blocked, a.TooLarge = false, false
	return a, nil
}

// newAsk validates the arguments of a Go call. If the name and the cost are valid, the Ask has its Limit even with an error.
func newAsk(set *limit.InForce, name, text string, cost int64) (a Ask, k key.Key, err error) {
	l := set.Find(name)
	switch {
	case l == nil:
		return a, k, notOne(name, set.Named(name))
	case cost < 1 || cost > crdt.MaxUsed:
		return a, k, api.Refuse("the amount must be an integer from 1 to %d, not %d", crdt.MaxUsed, cost)
	}
	a.Limit = l
	if err := l.Unsupported(); err != nil {
		return a, k, err
	}
	if k, err = key.FromPath(l.KeySpec, text); err != nil {
		return a, k, api.Refuse("%v", err)
	}
	a.Key, a.Cost = k.Bucket, cost
	switch {
	case l.Sized():
		a.Limit, a.Key = l.Asked(k.Bucket)
	case l.InFlight:
		a.Cost = 1 // one call
	}
	return a, k, nil
}

// refusal returns the denials that Go calls report as errors: a blocked customer, and a cost above the capacity.
func (a *Ask) refusal(k *key.Key) error {
	switch {
	case a.Blocked:
		c := a.Limit.CustomerOf(k.Parts())
		return api.Blocked(c.Name, c.Blocked)
	case a.TooLarge && !a.Limit.Shadow:
		return api.ExceedsCapacity(a.Limit.Name, a.Cost, max(a.Limit.Effective(), a.Chain.Capacity).Whole())
	}
	return nil
}

func errNeedsReserve(name string) error {
	return api.Refuse("%s is a concurrency limit; acquire it with Reserve and release it with Settle", name)
}

// notOne returns the error for the name of a group, or for an unknown name if group is nil.
func notOne(name string, group []*Limit) error {
	if group != nil {
		names := make([]string, len(group))
		for i, l := range group {
			names[i] = l.Name
		}
		return api.Refuse("%q is a group, but this operation requires a single limit; use one of: %s", name, strings.Join(names, ", "))
	}
	return unknown(name)
}

func unknown(name string) error {
	return fmt.Errorf("%w %.64q; GET /v1/limits lists the active limits", ErrUnknownLimit, api.Redact(name))
}

// skipsShadow makes an ask exempt if err, from newAsk, says that a limit in shadow mode cannot judge it.
func skipsShadow(a *Ask, err error) bool {
	a.Exempt = err != nil && a.Limit != nil && a.Limit.Shadow
	return a.Exempt
}
