package middleware_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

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
		leave()
		if refunds != c.refunds {
			t.Errorf("%s: %d refunds, want %d", name, refunds, c.refunds)
		}
	}
}

func countRefunds(refunds *int) middleware.RefundableTake {
	return func(*http.Request, http.Header, string, map[string]string) (string, func() error, error) {
		return "", func() error { *refunds++; return nil }, nil
	}
}

func TestAStreamIsRefundedWhenItBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Failed}}
		g.RefundingHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Write([]byte("first"))
			synctest.Wait()
			if refunds != 1 {
				t.Errorf("%d refunds during the stream", refunds)
			}
		}), countRefunds(&refunds)).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		if refunds != 1 {
			t.Errorf("%d refunds", refunds)
		}
	})
}

type writerWithStatus struct{ *httptest.ResponseRecorder }

func (w writerWithStatus) Status() int { return w.Code }

func TestCountUsesTheWritersStatusOrWarns(t *testing.T) {
	for w, want := range map[http.ResponseWriter][2]int{writerWithStatus{httptest.NewRecorder()}: {0, 0}, httptest.NewRecorder(): {2, 1}} {
		var log strings.Builder
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Failed, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		h := g.RefundingHandler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.WriteHeader(http.StatusUnauthorized) }), countRefunds(&refunds))
		for range 2 {
			h.ServeHTTP(w, httptest.NewRequest("POST", "/", nil))
		}
		if got := [2]int{refunds, strings.Count(log.String(), "\n")}; got != want {
			t.Errorf("%T: refunds and warnings are %v, want %v", w, got, want)
		}
	}
}
