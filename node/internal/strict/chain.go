package strict

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limiter"
)

func isChain(a limiter.Ask) bool { return a.Limit != nil && a.IsChain() }

func hasChain(asks []limiter.Ask) bool { return slices.ContainsFunc(asks, isChain) }

func hasFormerShares(asks []limiter.Ask) bool {
	return slices.ContainsFunc(asks, func(a limiter.Ask) bool { return a.Chain.Former != nil })
}

// packOrdinaryQuotas returns the ordinary buckets of an operation with a spending chain. Without this node's latest takes, the coordinator would
// spend their tokens again.
func (s *Service) packOrdinaryQuotas(asks []limiter.Ask) []byte {
	if !hasChain(asks) || s.Coordinates() {
		return nil
	}
	all := limiter.AppendFollowers(s.Limiter, slices.Clone(asks), asks)
	return s.Limiter.PackAsks(slices.DeleteFunc(all, func(a limiter.Ask) bool { return a.Limit.Strict || a.Limit.InFlight }))
}

// chains appends, for each ask: flags, the quota that renews first, capacity, top-ups, and four pairs of spent tokens and a warning.
// The shares of former quotas follow as a list of the ask's position, a name and tokens.
func (w writer) chains(asks []limiter.Ask) writer {
	for i := range asks {
		c := &asks[i].Chain
		w = w.flags(&c.Unlimited, &c.Summed).uint(uint64(c.RenewsFirst)).int(int64(c.Capacity)).int(int64(c.ToppedUp))
		for k := range c.Spent {
			w = w.int(c.Spent[k]).uint(uint64(c.WarnsAt[k]))
		}
	}
	var former [][]byte
	for i := range asks {
		if shares := asks[i].Chain.Former; shares != nil {
			for name, tokens := range *shares {
				former = append(former, writer(nil).uint(uint64(i)).string(name).int(tokens))
			}
		}
	}
	return w.list(former)
}

func (r *reader) chains(asks []limiter.Ask) {
	for i := range asks {
		c := &asks[i].Chain
		r.flags(&c.Unlimited, &c.Summed)
		c.RenewsFirst = uint8(r.upTo(crdt.MaxChain - 1))
		c.Capacity, c.ToppedUp = crdt.Milli(r.int()), crdt.Milli(r.int())
		for k := range c.Spent {
			c.Spent[k], c.WarnsAt[k] = r.int(), uint8(r.upTo(100))
		}
	}
	for _, item := range r.list() {
		share := reader{b: item}
		i, name, tokens := share.uint(), share.bytes(), share.int()
		if share.err != nil || i >= uint64(len(asks)) {
			r.fail()
			return
		}
		c := &asks[i].Chain
		if c.Former == nil {
			c.Former = &api.Spent{}
		}
		(*c.Former)[string(name)] = tokens
	}
}
