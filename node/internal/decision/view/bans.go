package view

import (
	"cmp"
	"math"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Bans lists the keys that are banned or locked out, according to this node's buckets. It holds at
// most twice q.Rows of them.
func Bans(n *limiter.Limiter, q denials.Query) api.Bans {
	limits := n.InForce().All
	if q.Limit != "" {
		limits = n.Named(q.Limit)
	}
	all := api.Bans{Bans: []api.Ban{}}
	cut := func() {
		slices.SortFunc(all.Bans, longestFirst)
		all.Bans = all.Bans[:min(len(all.Bans), q.Rows)]
	}
	matches := denials.KeyFilter(q.Key)
	n.EachBan(limits, func(l *limiter.Limit, ban api.Ban) {
		if !matches(l, ban.Key) {
			return
		}
		all.Total++
		ban.Key = key.Printable(l.KeySpec, ban.Key)
		all.Bans = append(all.Bans, ban)
		if len(all.Bans) == 2*q.Rows {
			cut()
		}
	})
	cut()
	return all
}

func longestFirst(a, b api.Ban) int {
	return cmp.Or(cmp.Compare(endOf(b), endOf(a)), cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Key, b.Key))
}

func endOf(ban api.Ban) int64 {
	switch {
	case ban.State == "shadow":
		return 0
	case ban.Until == nil:
		return math.MaxInt64
	}
	return ban.Until.Unix()
}
