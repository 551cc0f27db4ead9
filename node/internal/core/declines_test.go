package core

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// heldNode has listeners but does not tick, so that the test decides when it is loading.
type heldNode struct {
	*Node
	t  *testing.T
	at config.Addresses
}

func startHeld(t *testing.T) heldNode {
	c := fixture.WithFile(t, fixture.WithTokens(t), `limits:
- {name: api, capacity: 5, refill_rate: 1/d, lockout: 1h}
- {name: ban, capacity: 2, refill_rate: 1/d, count_when: {status: [401]}}
- {name: exact, capacity: 5, refill_rate: 1/d, strict: true}`)
	c.Envoy = map[string][]config.EnvoyRule{}
	for _, name := range []string{"api", "exact"} {
		c.Envoy[name] = []config.EnvoyRule{{Match: []config.EnvoyEntry{{Key: "org"}}, Limit: name}}
	}
	dir, err := os.MkdirTemp("", "edge") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	c.Redis, c.HTTPSocket = "127.0.0.1:0", filepath.Join(dir, "s")
	bound := make(chan config.Addresses, 1)
	c.Started = func(a config.Addresses) { bound <- a }
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	n.start.Open()
	n.start.Set(startup.Data{IsStarting: true, IsLoading: true})
	if err := n.server.Open(); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		defer close(bound)
		defer os.RemoveAll(dir)
		defer n.server.Close()
		if err := n.server.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	return heldNode{n, t, <-bound}
}

func (n heldNode) send(network, address, text string) net.Conn {
	n.t.Helper()
	c, err := net.Dial(network, address)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(c, text)
	return c
}

// expect sends "METHOD PATH [BODY]", and looks for want in the status, header and body of the response.
func (n heldNode) expect(call, header, want string) {
	n.t.Helper()
	words := append(strings.Fields(call), "")
	r, err := http.NewRequest(words[0], "http://"+n.at.HTTP+words[1], strings.NewReader(words[2]))
	if err != nil {
		n.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+fixture.OperatorsToken)
	for field := range strings.FieldsSeq(header) {
		name, value, _ := strings.Cut(field, ":")
		r.Header.Set(name, value)
	}
	fresh := new(http.Transport) // each connection begins on the fast path
	defer fresh.CloseIdleConnections()
	got := "no response"
	if resp, err := fresh.RoundTrip(r); err == nil {
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		got = fmt.Sprint(resp.Status, resp.Header, string(body))
	}
	if !strings.Contains(got, want) {
		n.t.Errorf("%s with %q: got %s, want %s", call, header, got, want)
	}
}

func TestLoadingNodeDeclinesOnEveryListener(t *testing.T) {
	n := startHeld(t)
	const declined, undecided = `or on another node","code":"loading"`, `"reason":"undecided"`
	n.expect("POST /v1/take/api/a", "X-RateLimit-Timeout:20", declined)
	n.start.Stop() // the other calls need not wait
	for _, c := range [][3]string{
		{"POST /v1/charge/api/a?cost=1", "", declined},
		{"POST /v1/settle/id", "", declined},
		{"POST /v1/wait/take/api/a", "", declined},
		{"POST /v1/ratings/a", "", declined},
		{"GET /v1/buckets/api/a", "", declined},
		{"PUT /-/plans/org=a {}", "", declined},
		{"GET /-/plans?partial=true", "", declined},
		{"GET /-/backup", "", declined},
		{`POST /v1/take {"takes":[{"limit":"api","key":"a"}]}`, "", declined},
		{`POST /json {"domain":"api","descriptors":[{"entries":[{"key":"org","value":"a"}]}]}`, "", declined},
		{`POST /v1/take {"takes":[{"limit":"api","key":"a"},{"limit":"exact","key":"a"}]}`, "", undecided},
		{"POST /v1/take/exact/a?cost=9", "", undecided},
		{"POST /v1/reserve/exact/a?cost=1&idempotency_key=k", "", undecided + `,"again":false`},
		{"POST /v1/take/exact/a", "X-RateLimit-Timeout:250", "428 Precondition"},
		{"POST /v1/take/api/a", "CF-Worker:example.com", "no response"},
		{"GET /v1/check/api", "", "no response"},
		{"GET /v1/check/api", "Connection:close", "no response"},
		{"GET /v1/check/api", "X-RateLimit-Require-Ready:1", "Not-Ready:[1]"},
		{"GET /v1/check/api", "X-RateLimit-Require-Ready:1 X-Forwarded-For:192.0.2.1", "no response"},
		{"GET /healthz", "X-RateLimit-Require-Ready:1", "200 OK"},
		{"GET /v1/cluster", "", "200 OK"},
		{"GET /v1/status", "", "200 OK"},
		{"GET /v1/stats", "", "200 OK"},
	} {
		n.expect(c[0], c[1], c[2])
	}
	for commands, want := range map[string]string{
		"ECHO a\nTAKE api a\n":      "$1\r\na\r\n",
		"MULTI\nTAKE api a\nEXEC\n": "+OK\r\n+QUEUED\r\n",
	} {
		if got, _ := io.ReadAll(n.send("tcp", n.at.Redis, commands+"QUIT\n")); string(got) != want {
			t.Errorf("%q: got %q, want %q", commands, got, want)
		}
	}
	if got, _ := io.ReadAll(n.send("tcp", n.at.Redis, "DECIDE exact a\nQUIT\n")); !strings.Contains(string(got), "undecided") {
		t.Errorf("a strict limit over Redis: %q", got)
	}
	envoy := ratelimitv3.NewRateLimitServiceClient(fixture.DialGRPC(t, n.at.GRPC))
	q := &ratelimitv3.RateLimitRequest{Domain: "api", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("org", "a")}}
	if _, err := envoy.ShouldRateLimit(context.Background(), q); status.Code(err) != codes.Unavailable {
		t.Errorf("Envoy: %v", err)
	}
	q.Domain = "exact"
	if got, err := envoy.ShouldRateLimit(context.Background(), q); got.GetOverallCode() != ratelimitv3.RateLimitResponse_OVER_LIMIT {
		t.Errorf("a strict limit over gRPC: %v, %v", got, err)
	}
	n.start.Set(startup.Data{IsStarting: true})
	n.expect("POST /v1/take/api/a", "X-RateLimit-Require-Ready:1", "Not-Ready:[1]")
	n.expect("GET /v1/buckets/api/a", "", `"used":0,`)
	if n.start.WasUsed() {
		t.Error("a read or a declined call counts as a use")
	}
}

func TestLoadingNodeAppliesOnlyCallsThatStillWait(t *testing.T) {
	n := startHeld(t)
	const take = "POST /v1/take/api/a HTTP/1.1\r\nHost: edge\r\n"
	var waiting, leaving []net.Conn
	for _, c := range [][3]string{
		{"tcp", n.at.HTTP, take + "\r\n"},
		{"tcp", n.at.HTTP, take + "Connection: close\r\nContent-Length: 6\r\n\r\ncost=1"},
		{"unix", n.cfg.HTTPSocket, take + "\r\n"},
		{"tcp", n.at.Redis, "TAKE api a\n"},
	} {
		waiting = append(waiting, n.send(c[0], c[1], c[2]))
		leaving = append(leaving, n.send(c[0], c[1], c[2]))
	}
	for _, c := range leaving {
		_ = c.(interface{ CloseWrite() error }).CloseWrite()
	}
	for _, c := range leaving { // if these waited their full time, the others would be declined too
		_, _ = io.ReadAll(c)
	}
	n.start.Set(startup.Data{IsStarting: true})
	for _, c := range waiting {
		_, _ = c.Read(make([]byte, 1))
	}
	n.expect("GET /v1/buckets/api/a", "", `"used":4,`)
	if !n.start.WasUsed() {
		t.Error("the takes do not count as a use")
	}
}

func TestLoadingNodeStartsNoLockoutOrBan(t *testing.T) {
	n := startHeld(t)
	for _, isLoading := range []bool{true, false} {
		n.start.Set(startup.Data{IsStarting: true, IsLoading: isLoading})
		_, _ = n.Take("api", "a", 5)
		if d, err := n.Take("api", "a", 1); err != nil || d.Allowed || (d.LockedFor == 0) != isLoading || !n.start.WasUsed() {
			t.Errorf("loading=%v: locked for %v, used=%v, %v", isLoading, d.LockedFor, n.start.WasUsed(), err)
		}
		if _, err := n.Charge("ban", "a", 2); err != nil {
			t.Fatal(err)
		}
		if d, err := n.Take("ban", "a", 1); err != nil || d.Allowed != isLoading {
			t.Errorf("loading=%v: the ban allows=%v, %v", isLoading, d.Allowed, err)
		}
	}
}

func TestRequiringReadinessAllocatesNothing(t *testing.T) {
	n, at := fixture.Start(t, fixture.WithFile(t, fixture.WithTokens(t), "limits: [{name: api, capacity: 5, refill_rate: 1}]"), New)
	heldNode{n, t, config.Addresses{HTTP: at.HTTPAddr}}.expect("POST /v1/take/api/a", "X-RateLimit-Require-Ready:1", "200 OK")
	if got := fixture.Allocations(func() { n.State() }); got != 0 {
		t.Errorf("%v allocations", got)
	}
}
