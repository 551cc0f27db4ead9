package client_test

import (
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

// overDistance returns a client whose requests each make a TLS connection, with the round trip that is given for their host.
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

func TestAfterAnIdleTimeAHungNodeIsTheLastResort(t *testing.T) {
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
		wantDecision(t, c, true, 253*time.Millisecond)
	})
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
