package frontends

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	"github.com/openclaw/edge/crdt"
	edgeclient "github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/seeds"
)

const requestLimits = `
keys: {user: {header: X-User}}
limits:
  - {name: calls, key: user, capacity: 2, window: lifetime}
  - {name: tokens, key: user, capacity: 100, window: lifetime, counts: tokens}
  - {name: locks, key: user, capacity: 1, refill_rate: 1/h, lockout: 1h}
  - {name: exact, key: user, capacity: 1, refill_rate: 1/h, lockout: 1h, strict: true}
  - {name: address, key: ip, capacity: 2, window: lifetime}
  - {name: trial, key: user, capacity: 1, window: lifetime, then: paid}
  - {name: paid, key: user, capacity: 9, window: lifetime}
groups: {chat: [calls, tokens], site: [calls, address]}
`

type requestDecider func(*http.Request, string, middleware.Config) *middleware.Decision

// withDeciders runs a test with the DecideRequest of an embedded node, and with that of a client.
func withDeciders(t *testing.T, test func(f *frontEnds, decide requestDecider)) {
	t.Run("embedded", func(t *testing.T) {
		f := startFrontEnds(t, requestLimits)
		test(f, f.DecideRequest)
	})
	t.Run("client", func(t *testing.T) {
		f := startFrontEnds(t, requestLimits)
		c, err := edgeclient.New(edgeclient.Config{Nodes: []string{"http://" + f.HTTPAddr}, OnFailure: edgeclient.FailClosed, Timeout: fixture.CallTimeout, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		test(f, c.DecideRequest)
	})
}

func costing(cost int64) middleware.Config {
	return middleware.Config{ConfiguredKeys: true, CostFunc: func(*http.Request) int64 { return cost }}
}

func TestDecideRequestServesACostOfZero(t *testing.T) {
	seeds.SkipSlow(t)
	if forwarded.MaxCost != crdt.MaxUsed {
		t.Errorf("MaxCost must be %d", crdt.MaxUsed)
	}
	withDeciders(t, func(f *frontEnds, decide requestDecider) {
		r := fixture.SiteRequest("GET a.example /|X-User: ann")
		statuses := func(limit string, costs ...int64) (all string) {
			for _, cost := range costs {
				all += fmt.Sprint(cmp.Or(decide(r, limit, costing(cost)).Problem.Status, 200), " ")
			}
			return all
		}
		f.expect(statuses("calls", 0, 2, 1, 0, -1, crdt.MaxUsed+1), "^200 200 429 200 500 429 $")
		f.expect(statuses("trial", 10, 1, 0), "^200 429 200 $")
		for _, limit := range []string{"locks", "exact"} {
			f.expect(statuses(limit, 1, 0, 0, 1, 0), "^200 200 200 429 429 $")
		}
		cfg := costing(0)
		cfg.Amounts = func(*http.Request) map[string]int64 { return map[string]int64{"tokens": 7} }
		d := decide(r, "chat", cfg)
		f.expect(fmt.Sprint(d.Allowed, f.used("calls/ann"), f.used("tokens/ann")), "^true 2 7$")
		d.Refund()
		f.expect(fmt.Sprint(f.used("calls/ann"), f.used("tokens/ann")), "^2 0$")
		f.mustCall("PUT", "/-/plans/user=ann?blocked=unpaid")
		f.expect(statuses("calls", 0)+statuses("chat", 0), "^403 403 $")
	})
}

func TestDecideRequestRefundsOnce(t *testing.T) {
	seeds.SkipSlow(t)
	withDeciders(t, func(f *frontEnds, decide requestDecider) {
		r := fixture.SiteRequest("GET a.example /|X-User: ann")
		for _, limit := range []string{"calls", "trial"} {
			decide(r, limit, costing(1))
			d := decide(r, limit, costing(1))
			decide(r, limit, costing(9)).Refund() // refunding a denied request has no effect
			d.Refund()
			d.Refund()
			f.expect(fmt.Sprint(d.Allowed, f.used(limit+"/ann"), f.used("paid/ann")), "^true 1 0$")
		}
	})
}

func TestDecideRequestSkipsOnlyTheLimitsWhoseKeysAPreflightLacks(t *testing.T) {
	seeds.SkipSlow(t)
	const preflight = "OPTIONS a.example /|Origin: https://b.example|Access-Control-Request-Method: GET"
	withDeciders(t, func(f *frontEnds, decide requestDecider) {
		configured := middleware.Config{SkipPreflight: true, ConfiguredKeys: true}
		named := middleware.Config{SkipPreflight: true, Keys: func(*http.Request) map[string]string { return map[string]string{"ip": "203.0.113.7", "user": ""} }}
		for i, c := range []struct {
			request, limit string
			cfg            middleware.Config
			body           int64
			want           int
		}{
			{preflight, "calls", configured, 0, 200},
			{preflight, "calls", middleware.Config{SkipPreflight: true, Key: func(*http.Request) string { return "" }}, 0, 200},
			{preflight, "calls", middleware.Config{ConfiguredKeys: true}, 0, 400},
			{preflight, "calls", configured, 1, 400},
			{preflight, "calls", configured, -1, 400},
			{"OPTIONS a.example /|Access-Control-Request-Method: GET", "calls", configured, 0, 400},
			{"OPTIONS a.example /|Origin: https://b.example", "calls", configured, 0, 400},
			{"GET" + preflight[len("OPTIONS"):], "calls", configured, 0, 400},
			{preflight, "site", configured, 0, 200},
			{preflight, "site", named, 0, 200},
			{preflight, "site", configured, 0, 429},
			{preflight, "site", middleware.Config{ConfiguredKeys: true, Cost: -1}, 0, 500},
		} {
			r := fixture.SiteRequest(c.request)
			r.ContentLength = c.body
			if d := decide(r, c.limit, c.cfg); cmp.Or(d.Problem.Status, 200) != c.want || d.Allowed != (c.want == 200) {
				f.t.Errorf("case %d: %+v, want %d", i, d, c.want)
			}
		}
	})
}
