package frontends

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/seeds"
)

const shadowLimits = `
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: plain, key: org, capacity: 100, window: lifetime}
  - {name: tokens, key: org, capacity: 1000, window: lifetime, counts: tokens, strict: true}
  - {name: by-user, key: user, capacity: 1, window: lifetime, shadow: true}
  - {name: by-address, key: ip, capacity: 1, window: lifetime, shadow: true}
  - {name: pair, key: [org, user], capacity: 1, window: lifetime, counts: tokens, shadow: true}
  - {name: money, key: org, capacity: 10, window: lifetime, counts: usd, shadow: true}
  - {name: sized, key: org, capacity: 10, refill_rate: 1, sized_by: caller, shadow: true}
  - {name: calls, key: user, capacity: 1, in_flight: true, shadow: true}
groups:
  site: [plain, by-user, by-address, pair, money, sized, calls]
  chat: [tokens, pair, money, calls]
  proxied: [plain, calls]
envoy: {domains: {edge: [{match: [{key: org}, {key: user}], limit: proxied}, {match: [{key: user}], limit: calls, charge: true}]}}
`

func TestShadowLimitsRejectNoRequest(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, shadowLimits)
	requests := []string{
		"take/site?org=acme",
		"take/site/acme",
		"take/site?org=acme&user=&ip=nonsense",
		"take/site?org=acme&user=ann&usd=many",
		"take/site?org=acme&capacity=11&refill_rate=1",
		"take/site?org=acme&capacity=5",
		"reserve/site/acme",
		"charge/site/acme?cost=1",
	}
	for _, request := range requests {
		f.mustCall("POST", "/v1/"+request)
	}
	if got := f.Call(t, "GET", "/v1/check/site?usd=many", "", "X-Org", "acme", "X-User-ID", "ann", "X-User-ID", "bob"); got.StatusCode != 200 {
		t.Errorf("check: %d %s", got.StatusCode, got.Text)
	}
	if got := f.Call(t, "POST", "/v1/take", `{"takes":[{"limit":"site","key":"acme"},{"limit":"site","keys":{"org":"acme"}}]}`); got.StatusCode != 200 {
		t.Errorf("batch: %d %s", got.StatusCode, got.Text)
	}
	f.expect(f.commands("TAKE site acme", "TAKE site org=acme"), `^(\*5 :0 :100 :\d+ :-1 :-1 ){2}`)
	if res, err := f.Decide(node.Request{Limit: "site", Key: "acme"}); err != nil || !res.Allowed {
		t.Errorf("Decide: %+v, %v", res, err)
	}
	answer := fixture.NewEnvoyClient(t, f.GRPCAddr).Ask("edge", fixture.Descriptor("org", "acme", "user", "ann"),
		fixture.Hits(2, fixture.Descriptor("user", "ann")), fixture.GivenBack(2, fixture.Descriptor("user", "ann")))
	if got := fixture.Summarize(answer); !strings.HasPrefix(got, "OK") {
		t.Errorf("Envoy: %s", got)
	}
	if used := f.used("plain/acme"); used != float64(len(requests)+7) {
		t.Errorf("the enforced limit counts %v requests, want %d", used, len(requests)+7)
	}
	if used := f.used("by-user/acme"); used != 0 {
		t.Errorf("the organization counts as a user %v times", used)
	}
	f.mustCall("GET", "/v1/buckets/site/acme")
	f.mustCall("POST", "/v1/reset/site/acme")
}

func TestShadowLimitThatIsNamedItselfRejectsNoTake(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, shadowLimits)
	long := strings.Repeat("x", 300)
	for _, request := range []string{"take/by-user", "take/by-user/" + long, "take/pair/acme", "take/money/acme", "take/calls/ann", "check/by-user"} {
		f.mustCall("POST", "/v1/"+request)
	}
	for _, name := range []string{"by-user", "calls"} {
		for _, key := range []string{"", long, "ann"} {
			if d, err := f.Take(name, key, 1); err != nil || !d.Allowed {
				t.Errorf("Take(%s, %.5q): %+v, %v", name, key, d, err)
			}
			if r, err := f.Reserve(name, key, 1, time.Minute); err != nil || r.ID == "" {
				t.Errorf("Reserve(%s, %.5q): %+v, %v", name, key, r, err)
			}
		}
	}
	if running := f.OfLimit("calls"); running != 1 {
		t.Errorf("%d calls are running, want only that of ann", running)
	}
}

func TestShadowLimitsLeaveOtherRejectionsAlone(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, shadowLimits)
	f.mustCall("PUT", "/-/plans/user=bad?blocked=unpaid")
	for request, status := range map[string]int{
		"take/site?user=ann":            400,
		"take/site?org=acme&usr=ann":    400,
		"take/chat/acme":                400,
		"take/chat/acme?tokens=many":    400,
		"charge/by-user":                400,
		"charge/money/acme":             400,
		"take/site?org=acme&user=bad":   403,
		"take/calls/bad":                403,
		"reserve/chat/acme?tokens=1001": 400,
	} {
		if got := f.Call(t, "POST", "/v1/"+request, ""); got.StatusCode != status {
			t.Errorf("%s: %d %s, want %d", request, got.StatusCode, got.Text, status)
		}
	}
}

func TestReservationNeedsNoKeyOrAmountOfAShadowLimit(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, shadowLimits)
	for i, c := range []struct {
		reserve, settle string
		money           float64
	}{
		{"tokens=80", "", 0},
		{"cost=80", "&usd=30", 30},
		{"tokens=80&usd=20", "", 20},
	} {
		org := string(rune('a' + i))
		id := fixture.IDOf(f.mustCall("POST", "/v1/reserve/chat/"+org+"?"+c.reserve))
		id = fixture.IDOf(f.mustCall("POST", "/v1/renew/"+id+"?tokens=10&ttl=60s"))
		for range 2 {
			f.mustCall("POST", "/v1/settle/"+id+"?tokens=5"+c.settle)
		}
		if tokens, money := f.used("tokens/"+org), f.used("money/"+org); tokens != 15 || money != c.money {
			t.Errorf("%+v: %v tokens and %v usd are used", c, tokens, money)
		}
	}
}
