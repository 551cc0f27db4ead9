package client_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

// observingClient returns a client whose takes are allowed, and count with a 4xx status. observe
// serves /v1/observe.
func observingClient(t *testing.T, log *strings.Builder, observe fakeNode) *client.Client {
	c, err := client.New(client.Config{Addr: "http://node.test", Limit: "site", OnFailure: client.FailClosed, Logger: slog.New(slog.NewTextHandler(log, nil)),
		Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
			if strings.HasPrefix(r.URL.Path, "/v1/observe/") {
				return observe(r)
			}
			return answer(http.StatusOK, `{"observe":["4xx"],`+yes[1:]), nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAClientIsObservedAfterLeaving(t *testing.T) {
	var log strings.Builder
	var got []string
	c := observingClient(t, &log, func(r *http.Request) (*http.Response, error) {
		if r.Context().Err() == nil {
			got = append(got, r.URL.RequestURI())
		}
		return answer(http.StatusOK, `{"counted":1}`), nil
	})
	ctx, leave := context.WithCancel(t.Context())
	c.MiddlewareFor(middleware.Config{Limit: "site", ByAddress: true})(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		leave()
		w.WriteHeader(http.StatusUnauthorized)
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	c.Close()
	if want := []string{"/v1/observe/site/192.0.2.1?cost=1&status=401"}; !slices.Equal(got, want) || log.Len() > 0 {
		t.Errorf("got %q, want %q; log: %s", got, want, &log)
	}
}

func TestADecisionIsObservedOnceAndARejectionIsLogged(t *testing.T) {
	var log strings.Builder
	var calls atomic.Int32
	c := observingClient(t, &log, func(*http.Request) (*http.Response, error) {
		calls.Add(1)
		return answer(http.StatusUnauthorized, `{"detail":"send the API token"}`), nil
	})
	for _, status := range []int{200, 404, 429, 499, 500} {
		d := c.DecideRequest(httptest.NewRequest(http.MethodGet, "/", nil), "site", middleware.Config{ByAddress: true})
		d.Observe(status)
		d.Observe(status)
	}
	c.Close()
	if calls.Load() != 1 || !strings.Contains(log.String(), "send the API token") {
		t.Errorf("%d calls, want 1; log: %s", calls.Load(), &log)
	}
}

func TestHangingObservationsAreBoundedAndLeaveTakesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var calls atomic.Int32
		c := observingClient(t, &log, func(r *http.Request) (*http.Response, error) {
			calls.Add(1)
			return hangs(r)
		})
		serve := func() {
			w := httptest.NewRecorder()
			c.MiddlewareFor(middleware.Config{Limit: "site", ByAddress: true})(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			if w.Code != http.StatusNotFound {
				t.Fatalf("status %d", w.Code)
			}
		}
		for range 1100 {
			serve()
		}
		synctest.Wait()
		if calls.Load() != 16 || strings.Count(log.String(), "too many responses") != 1 {
			t.Errorf("%d calls in progress, want 16; log: %s", calls.Load(), &log)
		}
		c.Close()
		synctest.Wait()
		serve()
		c.Close()
	})
}
