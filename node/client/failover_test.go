package client_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/client"
)

// The behavior that all clients share is tested in testnet/internal/clients. These tests need
// virtual time, or concern only Go.

func twoNodes(t *testing.T, nodes fakeNode) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{
		Nodes: []string{"http://a", "http://b"}, OnFailure: client.FailOpen, Timeout: 100 * time.Millisecond, Transport: nodes, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close) // or its checks would call the transport during later tests
	return c
}

var alice = client.Request{Limit: "uploads", Key: "alice"}

// The proxy in front of the node does not forward /readyz, so only a call can find out whether the
// node has recovered.
func TestOneCallProbesAHungNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung atomic.Int32
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/readyz" {
				return answer(404, "<html>"), nil
			}
			if r.URL.Host == "a" {
				hung.Add(1)
				return hangs(r)
			}
			return answer(200, yes), nil
		})
		burst := func(ctx context.Context, n int, want int32) {
			t.Helper()
			var wg sync.WaitGroup
			for range n {
				wg.Go(func() { c.Decide(ctx, alice) })
			}
			wg.Wait()
			if hung.Swap(0) != want {
				t.Errorf("the hung node did not get %d of %d calls", want, n)
			}
		}
		burst(t.Context(), 1, 1)
		time.Sleep(2*time.Second - time.Millisecond)
		burst(t.Context(), 50, 0)
		time.Sleep(time.Millisecond)
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		burst(impatient, 1, 1) // an abandoned probe proves nothing, so the next call probes again
		burst(t.Context(), 50, 1)
		for _, seconds := range []time.Duration{4, 8, 16, 30, 30} {
			time.Sleep(seconds*time.Second - time.Millisecond)
			burst(t.Context(), 50, 0)
			time.Sleep(time.Millisecond)
			burst(t.Context(), 50, 1)
		}
	})
}

func TestNoCallWaitsBehindAnOpenBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		c, _ := client.New(client.Config{Addr: "http://a", OnFailure: client.FailOpen, Timeout: 4 * time.Second, Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
			if recovered.Load() {
				return answer(200, yes), nil
			}
			return hangs(r)
		})})
		for i := range 30 {
			began := time.Now()
			c.Take(t.Context(), "uploads", "alice", 1)
			if i >= 5 && time.Since(began) > 0 {
				t.Errorf("call %d has waited", i+1)
			}
			time.Sleep(time.Second)
		}
		recovered.Store(true)
		time.Sleep(6 * time.Second)
		c.Take(t.Context(), "uploads", "alice", 1) // restarts the checks, if they have ended
		time.Sleep(2 * time.Second)
		if _, err := c.Take(t.Context(), "uploads", "alice", 1); err != nil {
			t.Error(err)
		}
	})
}

func TestMiddlewareFailsOver(t *testing.T) {
	ask, served := guard(t, client.Config{Nodes: []string{"http://a", "http://b"}, OnFailure: client.FailClosed, Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
		if r.URL.Host == "a" {
			return nil, io.EOF
		}
		return answer(200, yes), nil
	})})
	if w := ask(nil); w.Code != 200 || *served != 1 {
		t.Errorf("%d, %d served", w.Code, *served)
	}
}

func TestRejectionsDoNotMarkANodeDown(t *testing.T) {
	for status, body := range map[int]string{401: "<html>a proxy</html>", 503: `{"detail":"this key has reached its maximum of reservations"}`} {
		rejects := true
		c := twoNodes(t, func(*http.Request) (*http.Response, error) {
			if rejects {
				return answer(status, body), nil
			}
			return answer(200, yes), nil
		})
		if d, err := c.Decide(t.Context(), alice); errors.As(err, new(*client.CallError)) != (status == 401) {
			t.Errorf("%d: %+v, %v", status, d, err)
		}
		rejects = false
		if d, err := c.Decide(t.Context(), alice); err != nil || d.Degraded {
			t.Errorf("after %d: %+v, %v", status, d, err)
		}
	}
}

// A custom Transport may not report whether it had a connection.
func TestAChargeIsNotRepeatedWithoutEvidence(t *testing.T) {
	calls := 0
	c := twoNodes(t, func(*http.Request) (*http.Response, error) { calls++; return nil, io.EOF })
	if _, err := c.Charge(t.Context(), "uploads", "alice", 1); !errors.Is(err, client.ErrOutcomeUnknown) || calls != 1 {
		t.Errorf("%d calls: %v", calls, err)
	}
}

func TestWaitAddsJitterWithinTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, deadline := range []time.Duration{time.Hour, 1010 * time.Millisecond} {
			waits := map[time.Duration]bool{}
			for range 20 {
				began := time.Now()
				c := twoNodes(t, func(*http.Request) (*http.Response, error) {
					if time.Now().Equal(began) {
						return answer(429, `{"limit":"uploads","retry_after_ms":1000}`), nil
					}
					return answer(200, yes), nil
				})
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				d, err := c.Wait(ctx, alice)
				cancel()
				waited := time.Since(began)
				waits[waited] = true
				if err != nil || !d.Allowed || waited < time.Second || waited > 1220*time.Millisecond {
					t.Fatalf("after %v: %+v, %v", waited, d, err)
				}
			}
			if len(waits) < 10 {
				t.Errorf("no jitter: %v", waits)
			}
		}
	})
}

func TestScopeRecoversFromFailures(t *testing.T) {
	const reservation = `{"allowed":true,"limit":"uploads","id":"first"}`
	for name, tc := range map[string]struct {
		renew, settle int // the response status; 0 for no response
		last, err     string
	}{
		"the reservation was lost":         {renew: 503, settle: 410, last: "/v1/charge/uploads/alice?cost=25"},
		"an unconfirmed renewal had begun": {renew: 503, settle: 200, last: "/v1/charge/uploads/alice?cost=15"},
		"the renewal was rejected":         {renew: 400, settle: 200, last: "/v1/settle/first?used=25"},
		"no node responds":                 {last: "/v1/settle/first?used=10"},
		"the settlement was rejected":      {renew: 400, settle: 400, err: "was not settled"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last string
			c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/readyz" {
					return nil, io.EOF
				}
				last = r.URL.RequestURI()
				status := map[string]int{"reserve": 200, "charge": 200, "renew": tc.renew, "settle": tc.settle}[strings.Split(last, "/")[2]]
				switch status {
				case 0:
					return nil, io.EOF
				case 200:
					return answer(200, reservation), nil
				}
				return answer(status, `{"detail":"no"}`), nil
			})
			_, err := c.WithReservation(t.Context(), alice, 3*time.Second, func(s *client.Scope) error {
				s.Report(10)
				time.Sleep(1500 * time.Millisecond)
				s.Report(25)
				return nil
			})
			closing := time.Now()
			c.Close()
			if time.Since(closing) > 5*time.Second {
				t.Errorf("%s: Close took %v", name, time.Since(closing))
			}
			time.Sleep(6 * time.Minute) // the backlog gives up
			synctest.Wait()
			ok := err == nil && last == tc.last
			if tc.err != "" {
				ok = err != nil && strings.Contains(err.Error(), tc.err)
			}
			if !ok {
				t.Errorf("%s: %s, %v", name, last, err)
			}
		})
	}
}

func TestScopeReturnsErrorsOfWorkAndOfReports(t *testing.T) {
	var last string
	c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
		last = r.URL.RequestURI()
		return answer(200, `{"allowed":true,"limit":"tokens","id":"first"}`), nil
	})
	_, err := c.WithReservation(t.Context(), client.Request{Limit: "chat", Key: "acme", Amounts: map[string]int64{"tokens": 80}}, 0, func(s *client.Scope) error {
		s.ReportAmounts(map[string]int64{"token": 5})
		return io.EOF
	})
	if !errors.Is(err, io.EOF) || !strings.Contains(err.Error(), "token=5") || last != "/v1/settle/first?tokens=80" {
		t.Errorf("%s, %v", last, err)
	}
}

func TestNewChecksNodes(t *testing.T) {
	for want, cfg := range map[string]client.Config{
		"mutually exclusive":    {Addr: "http://a", Nodes: []string{"http://b"}},
		`entry of Nodes "b:80"`: {Nodes: []string{"http://a", "b:80"}},
		"such as a line break":  {Nodes: []string{"http://a"}, Token: "secret\n"},
	} {
		cfg.OnFailure = client.FailOpen
		if _, err := client.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
