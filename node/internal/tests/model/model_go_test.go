package model_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/node/middleware"
)

func (w *world) nodeTake(c call) response {
	w.logf("Node.Take %v", c)
	d, err := w.node().Take(c.Target, c.key, c.Amounts[model.Cost])
	var refusal *api.Refusal
	switch {
	case errors.As(err, &refusal) && (refusal.Reason == api.ReasonBlocked || refusal.Reason == api.ReasonExceedsCapacity):
		return response{outcome: w.outcomeOf(false, string(refusal.Reason))}
	case err != nil:
		return response{outcome: model.Invalid}
	}
	got := response{outcome: model.RateLimited, levels: []level{{limit: d.Limit.Name, capacity: d.Limit.Effective().Whole(), remaining: d.Level.Whole()}}}
	if d.Allowed {
		got.outcome = model.Allowed
		if !d.Limit.Shadow && d.Limit.CountWhen == nil {
			got.warnings = map[string]int64{d.Limit.Name: int64(d.WarnsAt())}
		}
	}
	return got
}

func (w *world) nodeDecide(c call) response {
	w.logf("Node.Decide %v", c)
	r := node.Request{Limit: c.Target, Key: c.key, Keys: c.namedKeys(), Cost: c.Amounts[model.Cost], Amounts: c.namedAmounts()}
	r.Capacity, r.RefillRate = c.size()
	result, err := w.node().Decide(r)
	if err != nil {
		return response{outcome: model.Invalid}
	}
	got := response{outcome: w.outcomeOf(result.Allowed, string(result.Reason)), warnings: map[string]int64{},
		levels: []level{{limit: result.Limit, capacity: result.Capacity, remaining: result.Remaining}}}
	for _, warning := range result.Warnings {
		got.warnings[warning.Limit] = int64(warning.Percent)
	}
	return got
}

func (w *world) nodeReset(c call) {
	w.logf("Node.Reset %v", c)
	if c.key != "" {
		w.check(w.node().Reset(c.Target, c.key))
	} else {
		w.check(w.node().ResetNamed(c.Target, c.Keys))
	}
}

func (w *world) clientReset(c call) {
	w.logf("client.Reset %v", c)
	remote, err := client.New(client.Config{Addr: "http://127.0.0.1", Transport: w, OnFailure: client.FailClosed, Logger: noLog, Limit: c.Target})
	w.check(err)
	if c.key != "" {
		w.check(remote.Reset(context.Background(), c.Target, c.key))
	} else {
		w.check(remote.ResetNamed(context.Background(), c.Target, c.Keys))
	}
}

func (w *world) embeddedMiddleware(c call) response {
	w.logf("Node.Middleware %v for %v", c, *c.Attributes)
	return w.throughMiddleware(c, w.node().Middleware)
}

func (w *world) clientMiddleware(c call) response {
	w.logf("client.Middleware %v for %v", c, *c.Attributes)
	return w.throughMiddleware(c, func(cfg middleware.Config) func(http.Handler) http.Handler {
		limiter, err := client.New(client.Config{Addr: "http://127.0.0.1", Transport: w, OnFailure: client.FailOpen, Logger: cfg.Logger,
			Limit: cfg.Limit, Key: cfg.Key, Keys: cfg.Keys, Cost: cfg.Cost, Amounts: cfg.Amounts, Size: cfg.Size})
		w.check(err)
		return limiter.Middleware
	})
}

// RoundTrip implements http.RoundTripper. It sends the requests of node/client to the current node.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.RemoteAddr = "127.0.0.1:50000"
	if r.Body == nil {
		r.Body = http.NoBody
	}
	rec := w.serve(r)
	res := rec.Result()
	res.Header = http.Header{}
	for name, values := range rec.Header() {
		res.Header[http.CanonicalHeaderKey(name)] = values
	}
	return res, nil
}

// throughMiddleware sends one request through a middleware that fails open. Only the log
// distinguishes an outage from an allowed request.
func (w *world) throughMiddleware(c call, build func(middleware.Config) func(http.Handler) http.Handler) response {
	var log bytes.Buffer
	cfg := middleware.Config{Limit: c.Target, Cost: c.Amounts[model.Cost], OnFailure: middleware.FailOpen, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	if c.key != "" {
		cfg.Key = func(*http.Request) string { return c.key }
	} else {
		cfg.Keys = func(*http.Request) map[string]string { return c.Keys }
	}
	if amounts := c.namedAmounts(); len(amounts) > 0 {
		cfg.Amounts = func(*http.Request) map[string]int64 { return amounts }
	}
	if c.Size != nil {
		cfg.Size = func(*http.Request) (int64, string) { return c.size() }
	}
	passed, rec := false, httptest.NewRecorder()
	build(cfg)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		passed = true
		w.WriteHeader(http.StatusOK)
	})).ServeHTTP(rec, c.incomingRequest())
	if rec.Code == http.StatusInternalServerError || passed && log.Len() > 0 {
		return response{outcome: model.Invalid}
	}
	got := w.fromHeaders(passed, rec.Header())
	if status := map[model.Outcome]int{model.Allowed: 200, model.RateLimited: 429, model.ExceedsCapacity: 429, model.Blocked: 403}[got.outcome]; rec.Code != status {
		w.failf("status %d for the outcome %v, want %d", rec.Code, got.outcome, status)
	}
	return got
}
