package envoy_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
)

// chargeNode starts a node with a quota of 1,000 tokens, whose usage Envoy reports after each
// response has ended.
func chargeNode(t testing.TB, log io.Writer) harness.Running {
	c := fixture.Config(t)
	c.Logger = slog.New(slog.NewTextHandler(log, nil))
	c.Limits = []crdt.Definition{
		{Name: "tokens", Capacity: 1000 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000},
		{Name: "requests", Capacity: 10 * crdt.Token, Rate: fixture.MustRate(t, "1/h"), MaxBuckets: 1000},
		{Name: "per-ip", Key: "ip", Capacity: 3 * crdt.Token, Rate: fixture.MustRate(t, "1/h"), MaxBuckets: 1000},
		{Name: "sized", Capacity: 100 * crdt.Token, MaxBuckets: 1000, Settings: crdt.Settings{MaxRate: fixture.Definition(t, "", 1, "100").Rate}},
		{Name: "per-key", Key: "header=X-API-Key,hash", Capacity: 100 * crdt.Token, Rate: fixture.MustRate(t, "1/h"), MaxBuckets: 1000},
	}
	entry := func(key string) []config.EnvoyEntry { return []config.EnvoyEntry{{Key: key}} }
	c.Envoy = map[string][]config.EnvoyRule{"ai": {
		{Match: entry("user"), Limit: "tokens", Charge: true},
		{Match: entry("client"), Limit: "requests"},
		{Match: entry("remote_address"), Limit: "per-ip"},
		{Match: entry("apikey"), Limit: "per-key"},
		{Match: entry("tenant"), Limit: "sized"},
	}}
	return harness.StartNode(t, c)
}

// Before each call, Envoy checks the quota with 0 hits. After the response, it reports the call's
// usage, and ignores the result.
func TestAQuotaEndsThoughUsageIsToldAfterwards(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a, passed := fixture.NewEnvoyClient(t, n.GRPCAddr), 0
	for range 10 {
		if a.Ask("ai", fixture.Hits(0, fixture.Descriptor("user", "ann"))).OverallCode.String() == "OVER_LIMIT" {
			break
		}
		passed++
		a.Ask("ai", fixture.Hits(300, fixture.Descriptor("user", "ann")))
	}
	if passed != 4 {
		t.Errorf("%d calls of 300 passed a quota of 1,000, want 4", passed)
	}
	if b, _ := n.Look("tokens", "ann"); b.Used != 1200*crdt.Token {
		t.Errorf("%v are used", b.Used.Tokens())
	}
}

// Reported usage counts even if another descriptor of the call is denied. A descriptor without its
// own hits takes 1, as usual.
func TestUsageCountsBesideARefusal(t *testing.T) {
	a := fixture.NewEnvoyClient(t, chargeNode(t, io.Discard).GRPCAddr)
	a.Expect("OK: OK 0/10", a.Ask("ai", fixture.Hits(10, fixture.Descriptor("client", "bob"))))
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/10 OK 700/1000", a.Ask("ai", fixture.Descriptor("client", "bob"), fixture.Hits(300, fixture.Descriptor("user", "bob"))))
	a.Expect("OK: OK 699/1000", a.Ask("ai", fixture.Descriptor("user", "bob")))
	a.Expect("OK: OK 0/1000", a.Ask("ai", fixture.Hits(5000, fixture.Descriptor("user", "bob"))))
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/1000", a.Ask("ai", fixture.Hits(5, fixture.Descriptor("user", "bob"))))
	a.Expect("OK: OK 4/1000", a.Ask("ai", fixture.GivenBack(4310, fixture.Descriptor("user", "bob"))))
}

func TestUsageReportStartsNoLockout(t *testing.T) {
	seeds.SkipSlow(t)
	for _, strict := range []bool{false, true} {
		c := fixture.Config(t)
		c.Limits = []crdt.Definition{{Name: "tokens", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000, Lockout: time.Hour, Strict: strict}}
		c.Envoy = map[string][]config.EnvoyRule{"ai": {{Match: []config.EnvoyEntry{{Key: "user"}}, Limit: "tokens", Charge: true}}}
		n := harness.StartNode(t, c)
		a := fixture.NewEnvoyClient(t, n.GRPCAddr)
		for i, hits := range []uint64{100, 10, 0} {
			a.Ask("ai", fixture.Hits(hits, fixture.Descriptor("user", "ann")))
			if b, _ := n.Look("tokens", "ann"); b.LockedFor > 0 != (hits == 0) {
				t.Errorf("strict: %v, request %d: locked for %v", strict, i, b.LockedFor)
			}
		}
	}
}

// Envoy's keys are normalized like those of other callers: all addresses of a network share a
// bucket, and an API key is hashed.
func TestEnvoysKeysAreThoseOfAllCallers(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Expect("OK: OK 2/3", a.Ask("ai", fixture.Descriptor("remote_address", "2001:db8:1::1")))
	a.Expect("OK: OK 1/3", a.Ask("ai", fixture.Descriptor("remote_address", "2001:db8:1::2")))
	a.Ask("ai", fixture.Descriptor("apikey", "sk-1"))
	if b := n.Call(t, "GET", "/v1/buckets/per-key/sk-1", ""); !strings.Contains(b.Text, `"key":"0f2c10bf3d128c719c6bfa4ecbae94b7","tokens":99,`) {
		t.Error(b.Text)
	}
}

// A limit override that Envoy sends has no effect, and the log says so once for each rule.
func TestAnOverrideIsNotIgnoredWithoutAWord(t *testing.T) {
	var log program.Output
	n := chargeNode(t, &log)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	for range 3 {
		d := fixture.Descriptor("client", "cid")
		d.Limit = &fixture.OverridePB{RequestsPerUnit: 2}
		a.Ask("ai", d)
	}
	n.Scrape(t, "envoy_overrides_ignored_total 3")
	if said := strings.Count(log.String(), "ignoring the limit override"); said != 1 {
		t.Errorf("the log speaks of it %d times: %s", said, log.String())
	}
}

// For a limit with sized_by: caller, the limit override in a descriptor applies.
func TestADescriptorBringsItsOwnLimit(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	d := fixture.Descriptor("tenant", "t7")
	d.Limit = &fixture.OverridePB{RequestsPerUnit: 2, Unit: typev3.RateLimitUnit_MINUTE}
	a.Expect("OK: OK 1/2", a.Ask("ai", d))
	a.Expect("OK: OK 0/2", a.Ask("ai", d))
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/2", a.Ask("ai", d))
	n.Scrape(t, "envoy_overrides_ignored_total 0")
}
