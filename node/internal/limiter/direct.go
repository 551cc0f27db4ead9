package limiter

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/key"
)

// This file has the methods for Go programs that embed a node, which node.Node promotes. Each takes
// one limit name and one key. Like node/internal/decision, which serves the other front ends, they
// validate the key with package key, and apply the customer's plan, block and exemption with
// Ask.Prepare.

// Take takes cost whole tokens from the named limit's bucket for a key, which is given as text. If
// the bucket has too few tokens, Take returns a nil error and a Decision that is not Allowed and
// says how long to wait. Unless the limit is strict, Take does no I/O. On the fast path, it does
// not allocate for a key that already has a bucket.
//
// The error wraps ErrUnknownLimit or is an *api.Refusal. The refusal's Reason is set for a blocked
// customer and for a cost above the capacity. Those two errors are denials, and a caller must not
// fail open on them.
//
// The parts of a composite key are joined by |. If a key has the wrong number of parts, blocks and
// exemptions are checked against its first part.
func (n *Limiter) Take(name, text string, cost int64) (d Decision, err error) {
	n.start.WaitToRead()     // TryTake and Draw record the use
	set := n.store.InForce() // avoids a call, as Limiter.InForce is not inlined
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

// takeSlowly handles the calls of Take that the fast path cannot, such as those with invalid
// arguments, a key that needs normalization, or a limit that needs the full decision.
func (n *Limiter) takeSlowly(set *limit.InForce, name, text string, cost int64) (Decision, error) {
	a, k, err := n.newAsk(set, name, text, cost)
	if skipsShadow(&a, err) {
		a.pass()
		return a.Decision, nil
	} else if err != nil {
		return Decision{}, err
	}
	if k.Lossy || limit.AddressBlock(a.Limit, &k).Blocked != "" || !n.TryTake(&a.Decision, a.Key) {
		a.Prepare(n, &k)
		if a.Limit.InFlight && !a.Blocked {
			if !a.Limit.Shadow {
				return Decision{}, errNeedsReserve(name)
			}
			a.Exempt = true
		}
		asks := [1]Ask{a}
		// A take from a strict limit is decided locally if the customer is unlimited. The leader
		// then has to be told of the usage.
		if n.Draw(asks[:]) && a.Limit.Strict && !a.Exempt && !NeedsCoordinator(asks[:]) {
			n.Share(asks[:], nil)
		}
		a = asks[0]
	}
	LogDenials(n, []Ask{a}, nil)
	return a.Decision, a.refusal(&k)
}

// Check returns the error that Take would return, without taking any tokens.
func (n *Limiter) Check(name, text string, cost int64) error {
	a, err := n.AskOne(name, text, cost)
	if err == nil && a.Limit.InFlight && !a.Limit.Shadow {
		return errNeedsReserve(name)
	}
	return err
}

// AskOne returns a prepared Ask for one limit, which may be a concurrency limit. It returns the
// same errors as Take. If the error is a denial (a blocked customer or a cost above the capacity),
// the Ask is valid too.
func (n *Limiter) AskOne(name, text string, cost int64) (Ask, error) {
	n.start.Wait()
	a, k, err := n.newAsk(n.InForce(), name, text, cost)
	if skipsShadow(&a, err) {
		return a, nil
	} else if err != nil {
		return Ask{}, err
	}
	a.Prepare(n, &k)
	return a, a.refusal(&k)
}

// askBucket is like AskOne, for operations such as Look, Charge and Credit. These need a bucket, so
// it rejects a concurrency limit. They also apply to blocked customers and to amounts above the
// capacity, so it clears Blocked and TooLarge.
func (n *Limiter) askBucket(name, text string, cost int64) (Ask, error) {
	n.start.WaitToRead()
	a, k, err := n.newAsk(n.InForce(), name, text, cost)
	switch {
	case err != nil:
		return Ask{}, err
	case a.Limit.InFlight:
		return Ask{}, errNeedsReserve(name)
	}
	a.Prepare(n, &k)
	a.Blocked, a.TooLarge = false, false
	a.Exempt = a.Limit.ExemptsCustomer(k.Parts())
	return a, nil
}

// newAsk validates the arguments of a Go call, and returns the Ask and the parsed key. If the name
// and the cost are valid, a.Limit is set even if there is an error.
func (n *Limiter) newAsk(set *limit.InForce, name, text string, cost int64) (a Ask, k key.Key, err error) {
	l := set.Find(name)
	switch {
	case l == nil:
		return a, k, n.notOne(name, set.Named(name))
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
		a.Cost = 1 // a request occupies one slot of a concurrency limit, whatever its cost
	}
	return a, k, nil
}

// refusal returns an error for the two denials that the Go API reports as errors: a blocked
// customer, and a cost above the capacity. Otherwise it returns nil.
func (a *Ask) refusal(k *key.Key) error {
	switch {
	case a.Blocked:
		c := cmp.Or(limit.AddressBlock(a.Limit, k), a.Limit.CustomerOf(k.Parts()))
		return api.Blocked(c.Name)
	case a.TooLarge && !a.Limit.Shadow:
		return api.ExceedsCapacity(a.Limit.Name, a.Cost, max(a.Limit.Effective(), a.Chain.Capacity).Whole())
	}
	return nil
}

func errNeedsReserve(name string) error {
	return api.Refuse("%s is a concurrency limit; acquire it with Reserve and release it with Settle", name)
}

// notOne returns the error for a name that is not that of a single limit. group holds the limits of
// the group with that name, or is nil if the name is unknown.
func (n *Limiter) notOne(name string, group []*Limit) error {
	if group != nil {
		names := make([]string, len(group))
		for i, l := range group {
			names[i] = l.Name
		}
		return api.Refuse("%q is a group, but this operation requires a single limit; use one of: %s", name, strings.Join(names, ", "))
	}
	n.rejections.UnknownLimit(api.Redact(name))
	return unknown(name)
}

func unknown(name string) error {
	return fmt.Errorf("%w %.64q; GET /v1/limits lists the active limits", ErrUnknownLimit, api.Redact(name))
}

// skipsShadow reports whether a request that newAsk rejected with err must be let through, because
// its limit is in shadow mode. It sets a.Exempt to the result.
func skipsShadow(a *Ask, err error) bool {
	a.Exempt = err != nil && a.Limit != nil && a.Limit.Shadow
	return a.Exempt
}
