package httpapi

import (
	"cmp"
	"net/http"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/hotkeys"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/page"
)

func (s *API) cluster(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	return reply(w, s.Cluster())
}

// stats is GET /v1/stats. Calls at the same time share the answer, as it walks the table.
func (s *API) stats(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	shared, _, _ := s.ranks.Do("stats", func() (any, error) { return s.Stats(), nil })
	return reply(w, shared)
}

// top is GET /v1/top?n=20: the hottest keys, the dry ones, and the debts. It takes a second, in
// which takes are counted; calls meanwhile share the answer, so that the table is walked
// twice a second at most. Keys say who the clients are: hence guarded.
func (s *API) top(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	n, err := readCount(r, "n", 20, hotkeys.Most)
	if err != nil {
		return 0, err
	}
	shared, _, _ := s.ranks.Do("top", func() (any, error) {
		return s.Limiter.Top(func() { time.Sleep(limiter.TopWindow) }), nil
	})
	t := shared.(*hotkeys.Top)
	return reply(w, api.Top{Node: s.Node, WindowMS: t.Window.Milliseconds(), Live: t.Live, Dry: t.Dry, Indebted: t.Indebted,
		HotKeys: topKeys(t.Hot.First(n)), DryKeys: topKeys(t.Empty.First(n)), Debts: topKeys(t.Debts.First(n))})
}

func topKeys(rows []hotkeys.Key) []api.TopKey {
	keys := make([]api.TopKey, len(rows))
	for i, k := range rows {
		keys[i] = api.TopKey{Limit: k.Limit.Name, Key: k.Limit.Shown(k.Key), Tokens: k.Level.Whole(), Capacity: k.Limit.Base().Tokens(), ToppedUp: k.Limit.ToppedUp().Tokens(),
			RefillRate: k.Limit.RefillRate().PerSecond(), Debt: max(0, -k.Level).Tokens(), Taken: k.Taken.Tokens()}
	}
	return keys
}

// page is GET / and what that page needs.
func (s *API) page(w http.ResponseWriter, _ *http.Request, file string) (int, error) {
	if !page.Serve(w, cmp.Or(file, "page.html")) {
		return 0, &api.Refusal{Status: http.StatusNotFound, Detail: "file not found; the status page is at /"}
	}
	return http.StatusOK, nil
}

func (s *API) limits(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	set := s.Limiter.InForce()
	all := api.Limits{Version: set.Set.Edition.Version(), Limits: make([]api.Limit, len(set.All)), Groups: map[string][]string{}, Plans: plansOf(set)}
	for i, l := range set.All {
		all.Limits[i] = api.Limit{
			Name: l.Name, Capacity: l.Capacity.Tokens(), RefillRate: l.MostRate().PerSecond(), Rate: l.MostRate().String(), SizedBy: l.SizedBy(),
			OnPartition: l.Policy.String(), Key: l.Key, Shadow: l.Shadow, Strict: l.Strict, WarnAt: float64(l.WarnAt) / 100, TimeZone: l.Zone, Quota: quotaOf(l), MaxBuckets: l.MaxBuckets,
			Counts: l.Amount, InFlight: l.InFlight, Exempt: l.Exempt, TTLSeconds: time.Duration(l.IdleTTL()).Seconds(), Drift: s.Limiter.Drift(l.Name),
		}
		all.Limits[i].Starts, all.Limits[i].LockoutSeconds = l.Window.Starts(), l.Lockout.Seconds()
		if l.WarnAt > 0 {
			for _, share := range append([]uint8{l.WarnAt}, l.WarnMore...) {
				all.Limits[i].WarnAtAll = append(all.Limits[i].WarnAtAll, float64(share)/100)
			}
		}
		for _, group := range l.Groups {
			all.Groups[group] = append(all.Groups[group], l.Name)
		}
		if b := l.Backup; b != nil {
			all.Limits[i].Backup = &api.Backup{Capacity: b.Capacity.Tokens(), RefillRate: b.Rate.PerSecond()}
		}
	}
	return reply(w, all)
}

// quotaOf is what only limits with a window say.
func quotaOf(l *limiter.Limit) api.Quota {
	if l.Quota().Window == crdt.NoWindow {
		return api.Quota{Unlimited: l.Unlimited}
	}
	end := l.End().UTC()
	return api.Quota{Window: l.Quota().String(), ResetsAt: &end, Unlimited: l.Unlimited}
}

func (s *API) healthz(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	return reply(w, map[string]string{"status": "alive"})
}

func (s *API) readyz(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	if state, why := s.State(); state != api.Ready {
		api.Problem{Status: http.StatusServiceUnavailable, Detail: why, State: state}.Write(w)
		return http.StatusServiceUnavailable, nil
	}
	body := map[string]string{"status": "ready"}
	if s.Cluster != nil {
		if why := s.Cluster().StrictUnavailable; why != "" {
			body["strict_unavailable"] = why
		}
	}
	return reply(w, body)
}
