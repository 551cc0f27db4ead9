package httpapi

import (
	"io"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/frontend/access"
)

// This file has the HTTP endpoints of envoyproxy/ratelimit, for callers and probes that were set up
// for that service.

func (s *API) envoyJSON(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	body, err := readBody(w, r)
	if err != nil {
		return 0, err
	}
	ctx := audit.NewContext(r.Context(), s.callerOf(r))
	status, response, err := s.EnvoyJSON(ctx, body, func(who access.Who) error {
		if who <= access.Open { // the route has checked and counted that
			return nil
		}
		return s.authorize(who, w, r)
	})
	if err != nil {
		return 0, err
	}
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(status)
	w.Write(response)
	return status, nil
}

func (s *API) envoyHealth(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	status, text := http.StatusOK, "OK"
	if state, why := s.State(); state != api.Ready {
		status, text = http.StatusInternalServerError, why
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // the client may be gone
	return status, nil
}
