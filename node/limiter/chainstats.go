package limiter

import (
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// chainTotal counts the keys of one spending chain, as if its quotas were one limit.
type chainTotal struct {
	quotas []*Limit
	stats  LimitStats
}

// chainTotals has a total for each limit with Then. Both slices are indexed by Limit.Index.
type chainTotals struct {
	startingAt []*chainTotal
	containing [][]*chainTotal
}

func newChainTotals(force *limit.InForce) chainTotals {
	all := chainTotals{startingAt: make([]*chainTotal, force.Names()), containing: make([][]*chainTotal, force.Names())}
	for _, l := range force.All {
		if l.Then == "" {
			continue
		}
		total := &chainTotal{quotas: force.AppendChain(nil, l)}
		all.startingAt[l.Index] = total
		for _, quota := range total.quotas {
			all.containing[quota.Index] = append(all.containing[quota.Index], total)
		}
	}
	return all
}

// add counts the key of an open bucket in the chains of its limit.
func (all *chainTotals) add(s *store.Store, b *store.Handle) {
	for _, total := range all.containing[b.Limit.Index] {
		if balance, isFirst := s.ChainBalance(b, total.quotas); isFirst {
			total.stats.add(balance)
		}
	}
}

// fill sets the figures that include the chain. The limit's own must be complete.
func (all *chainTotals) fill(st *LimitStats, l *Limit) {
	total := all.startingAt[l.Index]
	if total == nil {
		st.SpendableTokens, st.ChainLive, st.ChainDry = st.CurrentTokens, st.Live, st.Dry
		return
	}
	st.SpendableTokens, st.ChainLive, st.ChainDry = total.stats.CurrentTokens, total.stats.Live, total.stats.Dry
	if st.ChainLive == 0 {
		for _, quota := range total.quotas {
			st.SpendableTokens += quota.Capacity.Whole()
		}
	}
}
