package decision

import (
	"iter"
	"maps"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Terms is what a response says about the size of a limit, or of a whole spending chain.
type Terms struct {
	Capacity, ToppedUp crdt.Milli // the capacity includes the top-ups
	Unlimited          bool
	Window             *limiter.Limit // the limit whose window or period the response reports
}

// Base returns the capacity without the top-ups.
func (t Terms) Base() crdt.Milli { return t.Capacity - t.ToppedUp }

// Terms returns the terms of one of the result's asks.
func (r *Result) Terms(a *limiter.Ask) Terms {
	if c := &a.Chain; c.Summed {
		return Terms{c.Capacity, c.ToppedUp, c.Unlimited, quotaAt(r.set, a.Limit, int(c.RenewsFirst))}
	}
	return Terms{a.Limit.Effective(), a.Limit.ToppedUp(), a.Limit.Unlimited, a.Limit}
}

// quotaAt returns the quota at a position of a chain, or the last one if a config edit has just
// shortened the chain.
func quotaAt(set *limit.InForce, first *limiter.Limit, position int) *limiter.Limit {
	if position == 0 || set == nil {
		return first
	}
	chain := set.AppendChain(make([]*limiter.Limit, 0, crdt.MaxChain), first)
	return chain[min(position, len(chain)-1)]
}

// Shares yields the name of each quota of a spending chain that has paid something, and the tokens
// that it paid. The parameter former holds the payments of quotas that a config edit has since
// removed from the chain, which are yielded last.
func Shares(set *limit.InForce, first *limiter.Limit, spent *[crdt.MaxChain]int64, former *api.Spent) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for i, tokens := range spent {
			if tokens > 0 && first != nil && first.Then != "" && !yield(quotaAt(set, first, i).Name, tokens) {
				return
			}
		}
		if former == nil {
			return
		}
		for _, name := range slices.Sorted(maps.Keys(*former)) {
			if !yield(name, (*former)[name]) {
				return
			}
		}
	}
}

// Set returns the set of limits that decided the result. It is nil after the fast path, which never
// handles a spending chain.
func (r *Result) Set() *limit.InForce { return r.set }

// Spent returns the tokens that each quota has paid for asks, which must belong to the result. It
// returns nil if the request was denied or used no spending chain.
func (r *Result) Spent(asks []limiter.Ask) (spent api.Spent) {
	for i := 0; r.Allowed && i < len(asks); i++ {
		for name, tokens := range Shares(r.set, asks[i].Limit, &asks[i].Chain.Spent, asks[i].Chain.Former) {
			if spent == nil {
				spent = api.Spent{}
			}
			spent[name] += tokens
		}
	}
	return spent
}
