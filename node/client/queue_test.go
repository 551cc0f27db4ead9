package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/seeds"
)

var queued = client.Request{Limit: "uploads", Key: "alice", Queue: &api.Queue{Limit: "uploads", Tenant: "Zoë", Priority: api.PriorityLow}}

func responds(status int, body string) fakeNode {
	return func(*http.Request) (*http.Response, error) { return answer(status, body), nil }
}

func deniesFor(ms int) fakeNode {
	return responds(429, fmt.Sprintf(`{"limit":"uploads","reason":"rate_limited","retry_after_ms":%d}`, ms))
}

func (f fakeNode) after(d time.Duration) fakeNode {
	return func(r *http.Request) (*http.Response, error) {
		select {
		case <-time.After(d):
			return f(r)
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
}

var (
	grants     = responds(200, `{"allowed":true,"limit":"uploads","id":"r","applied":true,"again":false}`)
	hasNoRoute = responds(404, `{"code":"no_route","detail":"nothing is at this path"}`)
	isStarting = responds(503, `{"code":"not_applied","detail":"nothing was counted"}`)
	conflicts  = responds(409, `{"detail":"this key was refunded"}`)
	cutsOff    = fakeNode(func(*http.Request) (*http.Response, error) { return nil, io.EOF })

	accepts     = responds(202, `{"id":"r"}`)
	hasNoRecord = responds(404, `{"detail":"no record"}`)
)

func grantsStrict(r *http.Request) (*http.Response, error) {
	resp, err := grants(r)
	resp.Header = http.Header{"X-Ratelimit-Timeout": {"4000"}}
	return resp, err
}

// scripted returns a client that fails open. Its nodes a and b give these responses in turn, and
// then repeat the last one. calls closes the client, and lists the node and the route of each call,
// with a number for each distinct idempotency key.
func scripted(t *testing.T, script ...fakeNode) (c *client.Client, calls func() string) {
	var mu sync.Mutex
	var seen, keys []string
	c, err := client.New(client.Config{Nodes: []string{"http://a", "http://b"}, OnFailure: client.FailOpen, Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/healthz" {
			return answer(200, ""), nil
		}
		mu.Lock()
		call := r.URL.Host + strings.TrimPrefix(path.Dir(strings.TrimSuffix(r.URL.Path, "/alice")), "/v1")
		if r.Header.Get("X-RateLimit-Replay") == "only" && r.URL.Query().Has("idempotency_key") {
			call = r.URL.Host + "/replay"
		}
		if key := r.Clone(r.Context()).FormValue("idempotency_key"); key != "" {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
			call += fmt.Sprint("#", slices.Index(keys, key)+1)
		}
		respond := script[min(len(seen), len(script)-1)]
		seen = append(seen, call)
		mu.Unlock()
		if r.Header.Get(api.HeaderWait) != "" && r.Header.Get(api.HeaderTimeout) != "" {
			t.Error(call, "announces a timeout")
		}
		return respond(r)
	})})
	if err != nil {
		t.Fatal(err)
	}
	return c, func() string { c.Close(); return strings.Join(seen, " ") }
}

func noWork(*client.Scope) error { return nil }

func TestWaiting(t *testing.T) {
	const s = time.Second
	type script = []fakeNode
	for name, test := range map[string]struct {
		script       script
		scope, polls bool
		key          string
		want, calls  string
		took         time.Duration // rounded down; the deadline is after a minute
	}{
		"outages and denials keep the key": {script: script{cutsOff, isStarting, deniesFor(1000), grants}, want: "allowed", took: s,
			calls: "a/wait/take#1 b/wait/take#1 a/wait/take#1 b/wait/take#1"},
		"a hopeless denial":             {script: script{deniesFor(61000)}, want: "rate_limited", calls: "a/wait/take#1"},
		"a block":                       {script: script{responds(403, `{"detail":"no","reason":"blocked"}`)}, want: "blocked", calls: "a/wait/take#1"},
		"a grant at the deadline":       {script: script{grants.after(61 * s)}, want: "allowed", took: 61 * s, calls: "a/wait/take#1"},
		"a lost take is refunded":       {script: script{hangs, grants}, want: "degraded", took: 65 * s, calls: "a/wait/take#1 a/refund#1"},
		"an outage does not fail open":  {script: script{isStarting}, want: "degraded", took: 59 * s},
		"an undone key is replaced":     {script: script{cutsOff, conflicts, grants}, want: "allowed", calls: "a/wait/take#1 b/wait/take#1 b/wait/take#2"},
		"the caller's key is kept":      {script: script{cutsOff, conflicts}, key: "mine", want: "error", calls: "a/wait/take#1 b/wait/take#1"},
		"an unknown limit":              {script: script{responds(404, `{"detail":"unknown limit"}`)}, want: "error", calls: "a/wait/take#1"},
		"a URL with a wrong path":       {script: script{hasNoRoute, grants}, want: "error", calls: "a/wait/take#1"},
		"renewals start at the grant":   {script: script{grants.after(50 * s), grants}, scope: true, want: "allowed", took: 50 * s, calls: "a/wait/reserve#1 a/settle"},
		"a scope without a queue polls": {script: script{deniesFor(1000), grants}, scope: true, polls: true, want: "allowed", took: s, calls: "a/reserve#1 a/reserve#2 a/settle"},
		"a wait that is cut off moves on": {script: script{responds(504, "").after(3 * s), grants}, want: "allowed", took: 3 * s,
			calls: "a/wait/take#1 b/wait/take#1"},
		"a scope is settled where it was granted": {script: script{responds(429, `{"limit":"uploads","queue":"unavailable"}`), grants}, scope: true, want: "allowed",
			calls: "a/wait/reserve#1 b/wait/reserve#1 b/settle"},
		"a lost scope is released": {script: script{hangs, hasNoRecord, grants}, scope: true, want: "degraded", took: 65 * s,
			calls: "a/wait/reserve#1 a/replay#1 a/replay#1 a/settle"},
		"a lost scope was never granted": {script: script{hangs, hasNoRecord}, scope: true, want: "degraded", took: 65 * s,
			calls: "a/wait/reserve#1 a/replay#1 a/replay#1 a/replay#1"},
		"an invalid scope is not looked for again": {script: script{hangs, responds(400, `{"detail":"unknown parameter"}`)}, scope: true, want: "degraded", took: 65 * s,
			calls: "a/wait/reserve#1 a/replay#1"},
		"an ordinary settlement is repeated after its scope": {script: script{grants, accepts, accepts, grants}, scope: true, want: "allowed",
			calls: "a/wait/reserve#1 a/settle a/settle a/settle"},
		"a lost strict reservation is charged": {script: script{grantsStrict, accepts, responds(410, `{"detail":"lost"}`), grants}, scope: true, want: "allowed",
			calls: "a/wait/reserve#1 a/settle b/settle a/charge"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, calls := scripted(t, test.script...)
				r, began := queued, time.Now()
				r.IdempotencyKey = test.key
				if test.polls {
					r.Queue = nil
				}
				var d *client.Decision
				var err error
				if test.scope {
					r.MaxWait = time.Minute
					d, err = c.WithReservation(t.Context(), r, 3*s, noWork)
				} else {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					d, err = c.Wait(ctx, r)
				}
				var got string
				switch {
				case err != nil:
					got = "error"
				case d.Allowed:
					got = "allowed"
				case d.Degraded:
					got = "degraded"
				default:
					got = string(d.Reason)
				}
				if took := time.Since(began); got != test.want || took.Truncate(s) != test.took {
					t.Errorf("%s after %v (%v), want %s after %v", got, took, err, test.want, test.took)
				}
				if got := calls(); test.calls != "" && got != test.calls {
					t.Errorf("the calls are %s, want %s", got, test.calls)
				}
			})
		})
	}
}

func TestWaitersAreCanceledAndHoldNoPooledConnection(t *testing.T) {
	seeds.SkipSlow(t)
	const waiters = 3
	var arrived, ended sync.WaitGroup
	var replays atomic.Int32
	arrived.Add(waiters)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		switch {
		case strings.HasPrefix(r.URL.Path, "/v1/wait/"):
			arrived.Done()
			<-r.Context().Done()
		case r.Header.Get("X-RateLimit-Replay") == "only":
			replays.Add(1)
			api.Problem{Status: http.StatusConflict, Detail: "it has ended"}.Write(w)
		default:
			io.WriteString(w, `{"id":"r"}`)
			if r.URL.Path != "/v1/settle/r" {
				t.Error("unexpected call to", r.URL)
			}
		}
	}))
	defer server.Close() // waits until the waiters' connections are closed
	c, err := client.New(client.Config{Addr: server.URL, OnFailure: client.FailOpen, MaxConns: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	for range waiters {
		ended.Go(func() {
			if d, err := c.WithReservation(ctx, queued, 0, noWork); !errors.Is(err, context.Canceled) {
				t.Errorf("%+v, %v", d, err)
			}
		})
	}
	arrived.Wait()
	if _, err := c.Settle(ctx, "r", 0); err != nil {
		t.Error(err)
	}
	cancel()
	ended.Wait()
	c.Close()
	if replays.Load() < waiters {
		t.Errorf("%d of %d canceled scopes looked for their grant", replays.Load(), waiters)
	}
}

func TestAnInvalidQueueMakesNoCall(t *testing.T) {
	for _, q := range []api.Queue{{Tenant: strings.Repeat("é", 128)}, {Tenant: "a\nb"}, {Tenant: " a"}, {Limit: "\x7f"}, {Priority: "urgent"}} {
		c, calls := scripted(t, grants)
		if _, err := c.Wait(t.Context(), client.Request{Limit: "uploads", Key: "alice", Queue: &q}); !errors.As(err, new(*client.CallError)) || calls() != "" {
			t.Errorf("%q: %v", q, err)
		}
	}
}

func TestPauseFailsOver(t *testing.T) {
	for i, test := range []struct {
		a, b fakeNode
		left time.Duration
		err  error
	}{
		{cutsOff, responds(200, `{"paused_for_ms":7000}`), 7 * time.Second, nil},
		{isStarting, cutsOff, 0, client.ErrUnavailable},
		{responds(429, `{"detail":"too many pauses"}`), responds(200, `{}`), 0, client.ErrUnavailable},
	} {
		c, calls := scripted(t, test.a, test.b)
		if left, err := c.Pause(t.Context(), alice, time.Second); left != test.left || !errors.Is(err, test.err) || calls() != "a/wait/pause b/wait/pause" {
			t.Errorf("%d: %v, %v after %s", i, left, err, calls())
		}
	}
}

func TestTheFakeRecordsWaitsAndPauses(t *testing.T) {
	fake := new(client.Fake)
	c := twoNodes(t, fake.RoundTrip)
	_, err := c.WithReservation(t.Context(), queued, 0, noWork)
	c.Close()
	isQueuedReserve := func(call client.FakeCall) bool {
		return call.Operation == "reserve" && *call.Queue == *queued.Queue && call.Wait == 10*time.Minute
	}
	if calls := fake.Calls(); err != nil || len(calls) != 2 || !isQueuedReserve(calls[0]) {
		t.Errorf("%+v, %v", calls, err)
	}
	for length, want := range map[time.Duration]time.Duration{-1: time.Millisecond, time.Millisecond + 1: 2 * time.Millisecond, api.Never: 10 * time.Minute} {
		if left, err := c.Pause(t.Context(), queued, length); left != want || err != nil {
			t.Errorf("a pause of %v: %v, %v", length, left, err)
		}
	}
}

func TestWaitingOverHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, yes) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	pool := &http.Transport{MaxConnsPerHost: 1} // like the default, which trusts only the system's authorities
	pool.CloseIdleConnections()                 // creates the TLS config
	pool.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	c, err := client.New(client.Config{Addr: server.URL, OnFailure: client.FailOpen, Transport: pool})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	r := queued
	r.MaxWait = time.Second
	if d, err := c.Wait(t.Context(), r); err != nil || !d.Allowed {
		t.Errorf("%+v, %v", d, err)
	}
}
