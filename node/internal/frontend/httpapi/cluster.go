package httpapi

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/frontend/page"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
)

func (s *API) cluster(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	return reply(w, s.Cluster())
}

// clusterStatus is GET /v1/status.
func (s *API) clusterStatus(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	if s.Status == nil {
		return 0, errNoRoute
	}
	return reply(w, s.Status.Report())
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
	return reply(w, view.Top(s.Node, shared.(*hotkeys.Top), n))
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
	all.CompatibilityLevel = 2
	for i, l := range set.All {
		all.Limits[i] = view.Limit(s.Limiter, l)
		for _, group := range l.Groups {
			all.Groups[group] = append(all.Groups[group], l.Name)
		}
	}
	return reply(w, all)
}

func (s *API) healthz(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	return reply(w, map[string]string{"status": "alive"})
}

func (s *API) readyz(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	var c api.Cluster
	if s.Cluster != nil {
		c = s.Cluster()
	}
	if state, why := s.State(); state != api.Ready {
		api.Problem{
			Status: http.StatusServiceUnavailable, Code: api.CodeOther, Detail: why, State: state, StrictUnavailable: c.StrictUnavailable,
			Finding: firstFinding(c.Findings, "not_ready", "no_majority", "paused"),
		}.Write(w)
		return http.StatusServiceUnavailable, nil
	}
	body := map[string]any{"status": "ready"}
	if c.StrictUnavailable != "" {
		body["strict_unavailable"] = c.StrictUnavailable
	}
	if f := firstFinding(c.Findings, "strict_unavailable"); f != nil {
		body["finding"] = f
	}
	return reply(w, body)
}

// firstFinding returns the finding for the first of the IDs that has one, or nil.
func firstFinding(all []api.Finding, ids ...string) *api.Finding {
	for _, id := range ids {
		if i := slices.IndexFunc(all, func(f api.Finding) bool { return f.ID == id }); i >= 0 {
			return &all[i]
		}
	}
	return nil
}
