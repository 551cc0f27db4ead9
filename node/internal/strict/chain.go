package strict

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

func isChain(a limiter.Ask) bool { return a.Limit != nil && a.IsChain() }

func hasChain(asks []limiter.Ask) bool { return slices.ContainsFunc(asks, isChain) }

func hasFormerShares(asks []limiter.Ask) bool {
	return slices.ContainsFunc(asks, func(a limiter.Ask) bool { return a.Chain.Former != nil })
}

// packOrdinaryQuotas encodes this node's copies of the non-strict buckets of an operation with a
// spending chain. Without this node's latest takes, the leader would spend the same tokens again.
// It returns nil if there is no chain, or if this node is the leader.
func (s *Service) packOrdinaryQuotas(asks []limiter.Ask) []byte {
	if !hasChain(asks) || s.Coordinates() {
		return nil
	}
	all := s.Limiter.AppendFollowers(slices.Clone(asks), asks)
	return s.Limiter.PackAsks(slices.DeleteFunc(all, func(a limiter.Ask) bool { return a.Limit.Strict || a.Limit.InFlight }))
}

// appendChains encodes the spending chain's result for each ask: flags, the index of the quota that
// renews first, the capacity and the top-ups, and then the spent tokens and the warning percentage
// of each of the four possible quotas. A list for the quotas that an edit has removed from a chain
// follows. Each item has the index of its ask, the quota's name and the tokens spent from it.
func appendChains(w codec.Writer, asks []limiter.Ask) codec.Writer {
	for i := range asks {
		c := &asks[i].Chain
		w = w.Flags(&c.Unlimited, &c.Summed).Uint(uint64(c.RenewsFirst)).Int(int64(c.Capacity)).Int(int64(c.ToppedUp))
		for k := range c.Spent {
			w = w.Int(c.Spent[k]).Uint(uint64(c.WarnsAt[k]))
		}
	}
	var former [][]byte
	for i := range asks {
		if shares := asks[i].Chain.Former; shares != nil {
			for name, tokens := range *shares {
				former = append(former, codec.Writer(nil).Uint(uint64(i)).String(name).Int(tokens))
			}
		}
	}
	return w.List(former)
}

func readChains(r *codec.Reader, asks []limiter.Ask) {
	for i := range asks {
		c := &asks[i].Chain
		r.Flags(&c.Unlimited, &c.Summed)
		c.RenewsFirst = uint8(r.UpTo(crdt.MaxChain - 1))
		c.Capacity, c.ToppedUp = crdt.Milli(r.Int()), crdt.Milli(r.Int())
		for k := range c.Spent {
			c.Spent[k] = r.Int()
			c.WarnsAt[k] = uint8(r.UpTo(100))
		}
	}
	for _, item := range r.List() {
		share := codec.NewReader(item)
		i := share.Uint()
		name := share.Bytes()
		tokens := share.Int()
		if share.Err() != nil || i >= uint64(len(asks)) {
			r.Fail()
			return
		}
		c := &asks[i].Chain
		if c.Former == nil {
			c.Former = &api.Spent{}
		}
		(*c.Former)[string(name)] = tokens
	}
}
