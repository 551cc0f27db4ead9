package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// reloadFile is POST /-/reload?force=true.
func (s *API) reloadFile(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	force, _, err := readBool(r, "force")
	if err != nil {
		return 0, err
	}
	done, err := s.Reload(force)
	switch {
	case errors.As(err, new(*api.Refusal)): // there is no file, or its version is too old
		return 0, err
	case err != nil: // the file is at fault, not the request
		return 0, &api.Refusal{Status: http.StatusUnprocessableEntity, Detail: "the config file is invalid, so the limits were not changed: " + err.Error()}
	}
	return reply(w, done)
}

// refill is POST /-/refill?paused=true: the drill of the alerting guide.
func (s *API) refill(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	paused, given, err := readBool(r, "paused")
	if err == nil && !given {
		err = api.Refuse("the paused parameter is required; use ?paused=true or ?paused=false")
	}
	if err != nil {
		return 0, err
	}
	s.PauseRefill(paused)
	s.record(r, audit.Event{Action: audit.Refill, Details: []any{"paused", paused}})
	return reply(w, map[string]bool{"refill_paused": paused})
}

// forget is POST /-/forget/{node}?force=true.
func (s *API) forget(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	node, err := pathText(r, rest)
	if err != nil || !config.IsLabel(node) {
		return 0, api.Refuse("missing or invalid node name; use /-/forget/NODE with a name from GET /v1/cluster")
	}
	body := map[string]string{"forgotten": node}
	if s.ForgetWarning != nil {
		if warning := s.ForgetWarning(node); warning != "" {
			body["warning"] = warning
		}
	}
	force, _, err := readBool(r, "force")
	if err == nil {
		err = s.Forget(node, force)
	}
	if err != nil {
		return 0, err
	}
	s.record(r, audit.Event{Action: audit.Forget, Details: []any{"member", node, "force", force}})
	return reply(w, body)
}

// failover is POST /-/failover: ?on=true or false, or what Alertmanager sends to a webhook
// (version 4). An alert that fires turns the backup buckets on, all of them resolved off.
func (s *API) failover(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	if err := onlyQuery(r, "on"); err != nil {
		return 0, err
	}
	on, given, err := readBool(r, "on")
	if err == nil && !given {
		on, err = readWebhook(w, r)
	}
	if err != nil {
		return 0, err
	}
	s.Limiter.SetFailover(on)
	s.record(r, audit.Event{Action: audit.Failover, Details: []any{"on", on}})
	body := map[string]bool{"failover": on}
	if on && !slices.ContainsFunc(s.Limiter.InForce().All, func(l *limiter.Limit) bool { return l.Backup != nil }) {
		body["no_backup"] = true
	}
	return reply(w, body)
}

func readWebhook(w http.ResponseWriter, r *http.Request) (firing bool, err error) {
	body, err := readBody(w, r)
	if err != nil {
		return false, err
	}
	var hook struct {
		Version string `json:"version"`
		Alerts  []struct {
			Status string `json:"status"`
		} `json:"alerts"`
	}
	if err := json.Unmarshal(body, &hook); err != nil || hook.Version != "4" || len(hook.Alerts) == 0 {
		return false, api.Refuse("expected ?on=true, ?on=false, or an Alertmanager webhook body (version 4) with at least one alert")
	}
	for _, a := range hook.Alerts {
		switch a.Status {
		case "firing":
			firing = true
		case "resolved":
		default:
			return false, api.Refuse("invalid alert status %q; expected firing or resolved", a.Status)
		}
	}
	return firing, nil
}

// snapshotTimeout is how long a requested snapshot may take, unless the caller announces that it waits longer.
const snapshotTimeout = 20 * time.Second

// snapshot is POST /-/snapshot: a round now. 200 means that everything up to the request is stored.
func (s *API) snapshot(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	if r.URL.Query().Has("accept_loss") {
		accepts, _, err := readBool(r, "accept_loss")
		if err != nil {
			return 0, err
		}
		if accepts {
			s.AcceptLoss()
		}
	}
	timeout := snapshotTimeout
	if ms, err := strconv.ParseInt(r.Header.Get(timeoutHeader), 10, 64); err == nil {
		timeout = max(timeout, time.Duration(min(max(ms, 0), math.MaxInt32))*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	conn, until := http.NewResponseController(w), time.Now().Add(timeout+answerTimeout)
	_ = conn.SetReadDeadline(until) // see transfer.allow
	_ = conn.SetWriteDeadline(until)
	if err := s.Snapshot(ctx); err != nil {
		return 0, &api.Refusal{Status: http.StatusServiceUnavailable, Detail: err.Error()}
	}
	return reply(w, map[string]any{"stored": true, "store": s.Cluster().Store})
}
