package view

import (
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
)

// Limit returns the settings of a limit.
func Limit(n *limiter.Limiter, l *limiter.Limit) api.Limit {
	out := api.Limit{
		Name: l.Name, Capacity: l.Capacity.Tokens(), RefillRate: l.MostRate().PerSecond(), Rate: l.MostRate().String(), SizedBy: l.SizedBy(),
		OnPartition: l.Policy.String(), Key: l.Key, Keys: l.Keys, Shadow: l.Shadow, Strict: l.Strict, WarnAt: float64(l.WarnAt) / 100,
		Quota: Quota(l), Then: l.Then, Starts: l.Window.Starts(), TimeZone: l.Zone, LockoutSeconds: l.Lockout.Seconds(), MaxBuckets: l.MaxBuckets,
		Counts: l.Amount, InFlight: l.InFlight, Exempt: l.Exempt, TTLSeconds: time.Duration(l.IdleTTL()).Seconds(), Drift: n.Drift(l.Name),
	}
	out.When, out.Unless = l.Rule.Conditions()
	if l.CountWhen != nil {
		out.CountWhen = match.CountsInWords(l.Rule, l.CountWhen)
	}
	out.WarnBelow = l.WarnBelow
	if l.WarnAt > 0 {
		for _, share := range append([]uint8{l.WarnAt}, l.WarnMore...) {
			out.WarnAtAll = append(out.WarnAtAll, float64(share)/100)
		}
	}
	if len(l.LockoutMore) > 0 {
		for _, step := range l.Lockouts() {
			out.LockoutStepsSeconds = append(out.LockoutStepsSeconds, step.Seconds())
		}
	}
	if b := l.Backup; b != nil {
		out.Backup = &api.Backup{Capacity: b.Capacity.Tokens(), RefillRate: b.Rate.PerSecond()}
	}
	return out
}

// Top returns the first n keys of each ranking.
func Top(node string, t *hotkeys.Top, n int) api.Top {
	out := api.Top{
		Node: node, WindowMS: t.Window.Milliseconds(), Live: t.Live, Dry: t.Dry, Indebted: t.Indebted, Locked: t.Locked,
		HotKeys: topKeys(t.Hot.First(n)), DryKeys: topKeys(t.Empty.First(n)), Debts: topKeys(t.Debts.First(n)), LockedKeys: []api.LockedKey{},
	}
	for _, k := range t.Lockouts.First(n) {
		out.LockedKeys = append(out.LockedKeys, api.LockedKey{Limit: k.Limit.Name, Key: k.Key, LockedForMS: k.LockedFor.Milliseconds()})
	}
	return out
}

func topKeys(rows []hotkeys.Key) []api.TopKey {
	keys := make([]api.TopKey, len(rows))
	for i, k := range rows {
		keys[i] = api.TopKey{
			Limit: k.Limit.Name, Key: k.Limit.Shown(k.Key), Tokens: k.Level.Whole(), Capacity: k.Limit.Base().Tokens(), ToppedUp: k.Limit.ToppedUp().Tokens(),
			RefillRate: k.Limit.RefillRate().PerSecond(), Debt: k.Debt.Tokens(), Taken: k.Taken.Tokens(), Unlimited: k.Limit.Unlimited,
		}
	}
	return keys
}
