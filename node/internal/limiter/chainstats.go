package limiter

import (
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// chainTotal accumulates the statistics of one spending chain, as if its quotas were one limit.
type chainTotal struct {
	quotas []*Limit
	stats  LimitStats
}

// chainTotals holds a chainTotal for each limit that starts a chain. Both slices are indexed by
// Limit.Index.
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

// add counts the key of bucket b, which the caller has locked, in every chain that contains the
// bucket's limit.
func (all *chainTotals) add(s *store.Store, b *store.Handle) {
	for _, total := range all.containing[b.Limit.Index] {
		if balance, isFirst := s.ChainBalance(b, total.quotas); isFirst {
			total.stats.add(balance)
		}
	}
}

// fill sets the fields of st that cover the whole chain starting at l. The fields for l alone must
// already be set.
func (all *chainTotals) fill(st *LimitStats, l *Limit) {
	total := all.startingAt[l.Index]
	if total == nil {
		st.SpendableTokens = st.CurrentTokens
		st.ChainLive = st.Live
		st.ChainDry = st.Dry
		return
	}
	st.SpendableTokens = total.stats.CurrentTokens
	st.ChainLive = total.stats.Live
	st.ChainDry = total.stats.Dry
	if st.ChainLive == 0 {
		for _, quota := range total.quotas {
			st.SpendableTokens += quota.Capacity.Whole()
		}
	}
}
