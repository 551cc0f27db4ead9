package limiter

import (
	"fmt"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

// This file has the calls for Go programs. Take is also node.Node.Take. The node's other front ends go through node/internal/decision, which
// calls TryTake and Draw.

// Take takes cost whole tokens from the key's bucket, or tells how long to wait. It does no I/O, and on a known key allocates nothing. An empty
// bucket is a Decision that is not Allowed. The error is ErrUnknownLimit or an *api.Refusal, whose Reason is set for a blocked customer and for a
// cost above the capacity: these are denials, and a caller must not fail open on them.
func (n *Limiter) Take(name, key string, cost int64) (d Decision, err error) {
	d.Limit, d.Cost = n.InForce().Find(name), cost
	if d.Limit == nil || !d.Limit.IsNormal(key) || !n.TryTake(&d, key) {
		if n.cfg.Decide != nil {
			return n.cfg.Decide(name, key, cost)
		}
		ask, err := n.AskOne(name, key, cost)
		if err != nil {
			return Decision{}, err
		}
		d, key = ask.Decision, ask.Key
		n.TakeFrom(&d, key)
	}
	if d.Blocked {
		return d, d.Limit.Blocked(key)
	}
	return d, nil
}

// TakeFrom answers d, which names a limit and a cost, as Take does. A cost that the limit never has is refused.
func (n *Limiter) TakeFrom(d *Decision, key string) {
	if !n.TryTake(d, key) {
		asks := [1]Ask{{Key: key, Decision: *d}}
		n.TakeTogether(asks[:])
		*d = asks[0].Decision
	}
}

// TakeTogether is Draw, after Screen for each ask.
func (n *Limiter) TakeTogether(asks []Ask) (ok bool) {
	for i := range asks {
		asks[i].Screen()
	}
	return n.Draw(asks)
}

// Screen sets Blocked and Exempt, going by the bucket's key.
func (a *Ask) Screen() {
	a.Blocked = a.Limit.Blocked(a.Key) != nil
	a.Exempt = !a.Blocked && a.Limit.Exempts(a.Key)
}

// Resize makes a question one about a limit in the caller's size. Without a word, it is the largest.
func (a *Ask) Resize(size limit.Size) error {
	l, err := a.Limit.In(size)
	if err == nil {
		a.Limit, a.Key = l, l.SizedKey(l.Shown(a.Key))
	}
	return err
}

// Check refuses what could never succeed, as Take does.
func (n *Limiter) Check(limit, key string, cost int64) error {
	_, err := n.AskOne(limit, key, cost)
	return err
}

// AskOne is a question that could succeed, of one limit, for Reserve.
func (n *Limiter) AskOne(limit, key string, cost int64) (Ask, error) {
	a, err := n.askOne(limit, key, cost)
	if err == nil {
		err = a.impossible()
	}
	return a, err
}

// askOne is a question of one limit, by the key that a path names.
func (n *Limiter) askOne(name, key string, cost int64) (Ask, error) {
	set := n.InForce()
	l := set.Find(name)
	if l == nil {
		return Ask{}, notOne(name, set.Named(name))
	}
	if key != "" {
		key = l.InPath(key)
	}
	err := checkKey(name, key)
	if err == nil {
		err = l.Unsupported()
	}
	switch {
	case err != nil:
	case l.InFlight:
		err = l.MustGiveBack()
	case cost <= 0 || cost > crdt.MaxUsed:
		err = api.Refuse("the amount must be an integer from 1 to %d, not %d", crdt.MaxUsed, cost)
	}
	if err != nil {
		return Ask{}, err
	}
	l, key = l.Asked(key)
	return Ask{Key: key, Decision: Decision{Limit: l, Cost: cost}}, nil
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
	return fmt.Errorf("%w %.64q; GET /v1/limits lists the active limits", ErrUnknownLimit, name)
}

func checkKey(limit, key string) error {
	switch {
	case key == "":
		return api.Refuse("the key is empty; specify one, as in /v1/take/%s/alice", limit)
	case len(key) > crdt.MaxKey:
		return api.Refuse("the key is too long (%d bytes, maximum %d); hash longer keys", len(key), crdt.MaxKey)
	}
	return nil
}

// Ask is what a request asks of the limits that a name stands for: a group's, or one. Those that count an amount, or calls at once, need
// another cost, or no take at all. keyOf finds the key of its bucket at each. The error is ErrUnknownLimit, an *api.Refusal or keyOf's.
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
		key, err := keyOf(l)
		if err == nil {
			err = checkKey(name, key)
		}
		if err != nil {
			return nil, err
		}
		l, key = l.Asked(key)
		asks[i] = Ask{Key: key, Decision: Decision{Limit: l, Cost: cost}}
	}
	return asks, nil
}

// Impossible refuses what one of the limits could never allow, and a blocked customer.
func Impossible(asks []Ask) error {
	for i := range asks {
		if err := asks[i].impossible(); err != nil {
			return err
		}
	}
	return nil
}

func (a *Ask) impossible() error {
	if err := a.Limit.Blocked(a.Key); err != nil {
		return err
	}
	if a.Never() && !a.Limit.Shadow {
		return api.ExceedsCapacity(a.Limit.Name, a.Cost, a.Limit.Effective().Whole())
	}
	return nil
}
