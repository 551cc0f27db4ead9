package client_test

import (
	"cmp"
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/client"
)

const never = time.Hour

// overDistance returns a client whose requests each make a TLS connection, with the round trip that
// is given for their host.
func overDistance(t *testing.T, timeout time.Duration, roundTrip func(*http.Request) time.Duration, nodes ...string) *client.Client {
	client.UseRealDefaultTimeout(t)
	transport := fakeNode(func(r *http.Request) (*http.Response, error) {
		trace := httptrace.ContextClientTrace(r.Context())
		trace.GetConn("")
		trace.ConnectStart("", "")
		for _, next := range []func(){
			func() { trace.ConnectDone("", "", nil); trace.TLSHandshakeStart() },
			func() { trace.TLSHandshakeDone(tls.ConnectionState{}, nil); trace.GotConn(httptrace.GotConnInfo{}) },
			func() {},
		} {
			select {
			case <-time.After(roundTrip(r)):
				next()
			case <-r.Context().Done():
				return nil, io.EOF
			}
		}
		if r.URL.Path == "/readyz" {
			return answer(200, `{"status":"ready"}`), nil
		}
		return answer(200, yes), nil
	})
	c, err := client.New(client.Config{Nodes: nodes, OnFailure: client.FailOpen, Timeout: timeout, Transport: transport, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); time.Sleep(time.Minute) }) // for the last check
	return c
}

func wantDecision(t *testing.T, c *client.Client, decided bool, after time.Duration) {
	t.Helper()
	began := time.Now()
	if d, err := c.Decide(t.Context(), alice); err != nil || d.Degraded == decided || time.Since(began) != after {
		t.Errorf("after %v: %+v, %v; want decided: %v, after %v", time.Since(began), d, err, decided, after)
	}
}

func TestADeadNearestNodeCostsOneTimeoutAndADistantOneDecides(t *testing.T) {
	roundTrip := func(r *http.Request) time.Duration {
		return map[string]time.Duration{"a": never, "b": 300 * time.Millisecond}[r.URL.Host]
	}
	synctest.Test(t, func(t *testing.T) {
		wantDecision(t, overDistance(t, 0, roundTrip, "https://a", "https://b"), true, (250+900)*time.Millisecond)
		wantDecision(t, overDistance(t, 400*time.Millisecond, roundTrip, "https://a", "https://b"), false, 800*time.Millisecond)
	})
}

func TestTheTimeoutFollowsTheDistanceOfTheFirstNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var roundTrip atomic.Int64
		c := overDistance(t, 0, func(*http.Request) time.Duration { return time.Duration(roundTrip.Load()) }, "https://a")
		for _, step := range []struct {
			roundTrip, took time.Duration
			decided         bool
		}{
			{200 * time.Millisecond, 600 * time.Millisecond, true},
			{300 * time.Millisecond, 900 * time.Millisecond, true}, // the first response has measured it
			{time.Millisecond, 3 * time.Millisecond, true},
			{300 * time.Millisecond, 250 * time.Millisecond, false},
			{300 * time.Millisecond, 900 * time.Millisecond, true}, // a check has measured it
			{time.Millisecond, 3 * time.Millisecond, true},
			{never, 250 * time.Millisecond, false},
		} {
			roundTrip.Store(int64(step.roundTrip))
			wantDecision(t, c, step.decided, step.took)
			time.Sleep(2 * time.Second)
		}
	})
}

func TestASlowHandshakeDoesNotFailANodeThatResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		c := overDistance(t, 0, func(*http.Request) time.Duration {
			if steps.Add(1) == 1 {
				return never
			}
			return time.Millisecond
		}, "https://a")
		go c.Decide(t.Context(), alice)
		synctest.Wait()
		wantDecision(t, c, true, 3*time.Millisecond)
		time.Sleep(300 * time.Millisecond)
		wantDecision(t, c, true, 3*time.Millisecond)
	})
}

// Canceled calls have left the pool full of handshakes. The next call gets one of those connections.
func TestWaitingForAnotherCallsConnectionIsAStepOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client.UseRealDefaultTimeout(t)
		transport := fakeNode(func(r *http.Request) (*http.Response, error) {
			trace := httptrace.ContextClientTrace(r.Context())
			trace.GetConn("")
			time.Sleep(400 * time.Millisecond)
			trace.GotConn(httptrace.GotConnInfo{})
			time.Sleep(200 * time.Millisecond)
			return answer(200, yes), r.Context().Err()
		})
		c, err := client.New(client.Config{Nodes: []string{"http://a"}, OnFailure: client.FailOpen, Transport: transport})
		if err != nil {
			t.Fatal(err)
		}
		wantDecision(t, c, true, 600*time.Millisecond)
	})
}

func TestAfterAnIdleTimeAHungNodeIsLeftToTheCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung atomic.Value
		hung.Store("a")
		c := overDistance(t, 0, func(r *http.Request) time.Duration {
			if r.URL.Host == hung.Load() {
				return never
			}
			return time.Millisecond
		}, "https://a", "https://b")
		wantDecision(t, c, true, 253*time.Millisecond)
		time.Sleep(time.Minute)
		wantDecision(t, c, true, 3*time.Millisecond)
		time.Sleep(time.Minute)
		hung.Store("b")
		wantDecision(t, c, false, 250*time.Millisecond)
		time.Sleep(time.Minute)
		wantDecision(t, c, true, 3*time.Millisecond)
	})
}

func TestAnOutageCostsAQuietProcessOneWait(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Second, 4 * time.Second, 20 * time.Second} {
		for _, pause := range []time.Duration{time.Second, 3 * time.Second, 6 * time.Second, time.Minute, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				var roundTrip atomic.Int64
				roundTrip.Store(int64(never))
				c := overDistance(t, timeout, func(*http.Request) time.Duration { return time.Duration(roundTrip.Load()) }, "https://a", "https://b", "https://c")
				wantDecision(t, c, false, cmp.Or(3*timeout, 1450*time.Millisecond))
				for range 10 {
					time.Sleep(pause)
					wantDecision(t, c, false, 0)
				}
				roundTrip.Store(int64(time.Millisecond))
				time.Sleep(pause)
				_, _ = c.Decide(t.Context(), alice) // restarts the checks
				time.Sleep(timeout + 2*time.Second)
				_, _ = c.Decide(t.Context(), alice) // one of them may have begun before the repair
				time.Sleep(2 * time.Second)
				wantDecision(t, c, true, 3*time.Millisecond)
			})
		}
	}
}

// Take uses the circuit breaker, which starts no check until it opens.
func TestAddrLearnsItsDistanceFromALateConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client.UseRealDefaultTimeout(t)
		transport := fakeNode(func(r *http.Request) (*http.Response, error) {
			trace := httptrace.ContextClientTrace(r.Context())
			trace.ConnectStart("", "")
			time.AfterFunc(300*time.Millisecond, func() { trace.ConnectDone("", "", nil) })
			select {
			case <-time.After(600 * time.Millisecond):
				return answer(200, yes), nil
			case <-r.Context().Done():
				return nil, io.EOF
			}
		})
		c, err := client.New(client.Config{Addr: "http://a", OnFailure: client.FailOpen, Transport: transport, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{false, true} {
			if _, err := c.Take(t.Context(), "uploads", "alice", 1); (err == nil) != want {
				t.Errorf("got %v, want a response: %v", err, want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestADroppedClientStopsChecking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		twoNodes(t, func(*http.Request) (*http.Response, error) { requests.Add(1); return nil, io.EOF }).Decide(t.Context(), alice)
		time.Sleep(6 * time.Second)
		requests.Store(0)
		time.Sleep(time.Hour)
		if n := requests.Load(); n > 0 {
			t.Errorf("%d further checks", n)
		}
	})
}

// The node is nearby, but it waits for distant ones before it allows a take of a strict limit.
func TestTheWindowGrowsForASlowStrictLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		transport := fakeNode(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("X-RateLimit-Timeout") != "3000" {
				needsLonger := answer(http.StatusPreconditionRequired, "")
				needsLonger.Header = http.Header{"X-Ratelimit-Timeout": {"3000"}}
				return needsLonger, nil
			}
			requests.Add(1)
			time.Sleep(300 * time.Millisecond)
			return answer(200, yes), nil
		})
		c, err := client.New(client.Config{Nodes: []string{"http://a"}, OnFailure: client.FailOpen, Transport: transport})
		if err != nil {
			t.Fatal(err)
		}
		client.UseDefaultWindow(c)
		wantDecision(t, c, true, 300*time.Millisecond)
		for range 5000 {
			go c.Decide(t.Context(), alice)
		}
		time.Sleep(1950 * time.Millisecond)
		requests.Store(0)
		time.Sleep(300 * time.Millisecond)
		if n := requests.Load(); n != 704 {
			t.Errorf("%d takes are in flight, want 704", n)
		}
		time.Sleep(time.Minute)
	})
}
