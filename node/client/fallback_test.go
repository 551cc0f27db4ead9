package client_test

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

var twoRequests = middleware.FallbackLimit{Capacity: 2, RefillRate: "1/d"}

func clientInOutage(t *testing.T, onFailure client.Fallback) (*client.Client, *client.Fake) {
	fake := new(client.Fake)
	fake.Fail()
	c, err := client.New(client.Config{Nodes: []string{"http://fake.invalid"}, OnFailure: onFailure, Transport: fake, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return c, fake
}

// clientThatLearns returns a client whose node asks for attributes once, and then fails.
func clientThatLearns(t *testing.T, needs, keyNeeds string) *client.Client {
	var asked atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Swap(true) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.Header().Set(api.HeaderNeeds, needs)
		w.Header().Set("X-RateLimit-Key-Needs", keyNeeds)
		problem := api.Problem{Status: http.StatusPreconditionRequired, Detail: "more attributes"}
		problem.Write(w)
	}))
	t.Cleanup(node.Close)
	c, err := client.New(client.Config{Nodes: []string{node.URL}, OnFailure: client.FailOpenOnOutage, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// fallbackStep is a step of the decisions in testdata/fallback.json. The default size is
// twoRequests, and 10.0.0.0/8 is trusted.
type fallbackStep struct {
	Peer, Hops, Limit string
	Key               *string
	Keys, Headers     map[string]string
	Configured        bool
	Capacity          int64
	Rate              string
	Cost              int64
	Preflight         bool
	Refunds           int    // of each decision
	Want              []bool // whether each request is allowed
}

func (s fallbackStep) decide(c *client.Client) *middleware.Decision {
	r := httptest.NewRequest(http.MethodOptions, "/", nil)
	r.RemoteAddr = net.JoinHostPort(s.Peer, "1234")
	r.Header = http.Header{"X-Forwarded-For": {s.Hops}, "Origin": {"null"}, "Access-Control-Request-Method": {"GET"}}
	cfg := middleware.Config{Cost: s.Cost, SkipPreflight: s.Preflight, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	cfg.ConfiguredKeys = s.Configured
	cfg.ByAddress = !s.Configured && s.Key == nil && s.Keys == nil
	cfg.Fallback.Capacity = cmp.Or(s.Capacity, twoRequests.Capacity)
	cfg.Fallback.RefillRate = cmp.Or(s.Rate, twoRequests.RefillRate)
	for name, value := range s.Headers {
		r.Header.Set(name, value)
	}
	if s.Key != nil {
		cfg.Key = func(*http.Request) string { return *s.Key }
	}
	if s.Keys != nil {
		cfg.Keys = func(*http.Request) map[string]string { return s.Keys }
	}
	d := c.DecideRequest(r, cmp.Or(s.Limit, "api"), cfg)
	for range s.Refunds {
		d.Refund()
	}
	return d
}

func TestFallbackDecisions(t *testing.T) {
	file, err := os.ReadFile("testdata/fallback.json")
	if err != nil {
		t.Fatal(err)
	}
	var table struct {
		Decisions []struct {
			Name  string
			Needs string // what a node asks for just before the outage
			Steps []fallbackStep

			KeyNeeds string `json:"key_needs"` // the part of Needs that the keys read
		}
	}
	if err := json.Unmarshal(file, &table); err != nil {
		t.Fatal(err)
	}
	for _, scenario := range table.Decisions {
		c, _ := clientInOutage(t, client.FailOpenOnOutage)
		if scenario.Needs != "" {
			c = clientThatLearns(t, scenario.Needs, scenario.KeyNeeds)
		}
		for i, step := range scenario.Steps {
			for _, want := range step.Want {
				if d := step.decide(c); d.Allowed != want || d.Err == nil || d.Problem.Degraded == want {
					t.Errorf("%s, step %d: got %+v, want allowed: %v", scenario.Name, i+1, d, want)
				}
			}
		}
	}
}

func TestFallbackAllowsUnixSocket(t *testing.T) {
	c, _ := clientInOutage(t, client.FailOpen)
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.RemoteAddr = "@"
	for i := range 6 {
		if d := c.DecideRequest(r, "api", middleware.Config{ConfiguredKeys: i < 3, ByAddress: i >= 3, Fallback: twoRequests}); !d.Allowed {
			t.Fatalf("got %+v", d)
		}
	}
}

func TestFallbackUsageAndRefundsStayLocal(t *testing.T) {
	c, fake := clientInOutage(t, client.FailOpen)
	visitor := fallbackStep{Peer: "192.0.2.1"}
	first := visitor.decide(c)
	visitor.decide(c)
	fake.Deny(api.ReasonBlocked, 0)
	before := len(fake.Calls())
	first.Refund()
	if d := visitor.decide(c); d.Problem.Status != http.StatusForbidden || len(fake.Calls()) != before+1 {
		t.Fatalf("got %+v and the calls %v, want one blocked take", d, fake.Calls()[before:])
	}
	fake.Fail()
	refunded, next := visitor.decide(c), visitor.decide(c)
	if !refunded.Allowed || next.Allowed {
		t.Error("want exactly the refunded token in the next outage")
	}
}

func TestFallbackErrorsNameTheOption(t *testing.T) {
	for _, test := range []struct {
		onFailure  client.Fallback
		capacity   int64
		rate, want string
	}{
		{client.FailClosed, 1, "1", "Fallback cannot be combined with FailClosed"},
		{client.FailOpen, 0, "1", "Fallback.Capacity"},
		{client.FailOpen, 1e12 + 1, "1e6", "Fallback.Capacity"},
		{client.FailOpen, 1, "", "Fallback.RefillRate"},
		{client.FailOpen, 1e6, "1/d", "Fallback.RefillRate"},
	} {
		c, fake := clientInOutage(t, test.onFailure)
		fake.Allow()
		cfg := middleware.Config{ByAddress: true, Fallback: middleware.FallbackLimit{Capacity: test.capacity, RefillRate: test.rate}}
		d := c.DecideRequest(httptest.NewRequest(http.MethodGet, "/", nil), "api", cfg)
		if d.Problem.Status != http.StatusInternalServerError || !strings.Contains(d.Err.Error(), test.want) {
			t.Errorf("%v: got %+v", test, d)
		}
	}
}
