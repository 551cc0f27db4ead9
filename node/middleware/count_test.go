package middleware_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/middleware"
)

func TestAClientGetsNoRefundByLeaving(t *testing.T) {
	for name, c := range map[string]struct {
		serve   func(w http.ResponseWriter, leave func())
		refunds int
	}{
		"a failure":             {func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusBadGateway) }, 1},
		"an aborted stream":     {func(w http.ResponseWriter, _ func()) { w.(http.Flusher).Flush(); panic(http.ErrAbortHandler) }, 0},
		"no response":           {func(_ http.ResponseWriter, leave func()) { leave() }, 0},
		"a failure of its call": {func(w http.ResponseWriter, leave func()) { leave(); w.WriteHeader(http.StatusBadGateway) }, 0},
	} {
		ctx, leave := context.WithCancel(t.Context())
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Successful}}
		h := g.RefundingHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { c.serve(w, leave) }),
			func(*http.Request, http.Header, string, map[string]string) (string, func() error, error) {
				return "", func() error { refunds++; return nil }, nil
			})
		func() {
			defer func() { _ = recover() }()
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		}()
		if leave(); refunds != c.refunds {
			t.Errorf("%s: %d refunds, want %d", name, refunds, c.refunds)
		}
	}
}
