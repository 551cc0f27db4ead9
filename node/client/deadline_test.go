package client_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

// decideWithin makes a call every 100 ms for ten seconds, and counts the outcomes other than a
// decision.
func decideWithin(c *client.Client, deadline time.Duration) (missed, degraded int) {
	for range 100 {
		ctx, cancel := context.WithTimeout(context.Background(), deadline)
		if d, err := c.Decide(ctx, alice); err != nil {
			missed++
		} else if d.Degraded {
			degraded++
		}
		cancel()
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(time.Second) // for the last health check
	return missed, degraded
}

func TestShortDeadlinesSkipAHungNodeUntilItRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		var last atomic.Value
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			last.Store(r.URL.Host)
			if r.URL.Host == "a" && !recovered.Load() {
				return hangs(r)
			}
			return answer(200, yes), nil
		})
		if missed, degraded := decideWithin(c, 50*time.Millisecond); missed > 2 || degraded > 0 {
			t.Errorf("%d missed deadlines, %d outages", missed, degraded)
		}
		recovered.Store(true)
		decideWithin(c, 50*time.Millisecond)
		if last.Load() != "a" {
			t.Error("the first node is still skipped")
		}
	})
}

func TestShortDeadlinesDoNotSkipHealthyNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			time.Sleep(60 * time.Millisecond)
			if r.Context().Err() != nil {
				return nil, r.Context().Err()
			}
			return answer(200, yes), nil
		})
		if _, degraded := decideWithin(c, 50*time.Millisecond); degraded > 0 {
			t.Errorf("%d calls failed open", degraded)
		}
	})
}

func TestARequestWhoseDeadlinePassesGets503(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		w, limited := httptest.NewRecorder(), twoNodes(t, hangs).MiddlewareFor(middleware.Config{Limit: "uploads", ByAddress: true})
		limited(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", "/", nil))
		if w.Code != 503 {
			t.Errorf("status %d", w.Code)
		}
	})
}

func TestScopeExitIsBoundedWithHungNodes(t *testing.T) {
	for _, works := range []time.Duration{0, 21 * time.Second} { // with 21 s, the work ends during a renewal
		synctest.Test(t, func(t *testing.T) {
			var hung atomic.Bool
			var settled atomic.Int32
			c, _ := client.New(client.Config{Nodes: []string{"http://a", "http://b"}, OnFailure: client.FailOpen, Timeout: 4 * time.Second, Logger: slog.New(slog.DiscardHandler),
				Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
					if hung.Load() {
						return hangs(r)
					} else if strings.HasPrefix(r.URL.Path, "/v1/settle/") {
						settled.Add(1)
					}
					return answer(200, `{"allowed":true,"limit":"uploads","id":"first"}`), nil
				})})
			began := time.Now()
			_, err := c.WithReservation(t.Context(), alice, 0, func(*client.Scope) error { hung.Store(true); time.Sleep(works); return nil })
			if exit := time.Since(began) - works; err != nil || exit > 3*time.Second {
				t.Errorf("the exit took %v: %v", exit, err)
			}
			time.Sleep(time.Minute)
			hung.Store(false)
			time.Sleep(time.Minute)
			if settled.Load() != 1 {
				t.Errorf("%d settlements", settled.Load())
			}
		})
	}
}
