package node

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/program"
)

// chargeNode has a quota of 1,000 tokens, of which Envoy tells the usage when a response has ended.
func chargeNode(t testing.TB, log io.Writer) running {
	c := testConfig(t)
	c.Logger = slog.New(slog.NewTextHandler(log, nil))
	c.Limits = []crdt.Definition{
		{Name: "tokens", Capacity: 1000 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000},
		{Name: "requests", Capacity: 10 * crdt.Token, Rate: mustRate(t, "1/h"), MaxBuckets: 1000},
		{Name: "per-ip", Key: "ip", Capacity: 3 * crdt.Token, Rate: mustRate(t, "1/h"), MaxBuckets: 1000},
		{Name: "sized", Capacity: 100 * crdt.Token, MaxBuckets: 1000, Settings: crdt.Settings{MaxRate: definition(t, "", 1, "100").Rate}},
		{Name: "per-key", Key: "header=X-API-Key,hash", Capacity: 100 * crdt.Token, Rate: mustRate(t, "1/h"), MaxBuckets: 1000},
	}
	entry := func(key string) []config.EnvoyEntry { return []config.EnvoyEntry{{Key: key}} }
	c.Envoy = map[string][]config.EnvoyRule{"ai": {
		{Match: entry("user"), Limit: "tokens", Charge: true},
		{Match: entry("client"), Limit: "requests"},
		{Match: entry("remote_address"), Limit: "per-ip"},
		{Match: entry("apikey"), Limit: "per-key"},
		{Match: entry("tenant"), Limit: "sized"},
	}}
	return startNode(t, c)
}

// Before each call Envoy asks with 0 hits. After the response, it tells what the call has used, and ignores the answer.
func TestAQuotaEndsThoughUsageIsToldAfterwards(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a, passed := newAsker(t, n), 0
	for range 10 {
		if a.ask("ai", hits(0, descriptor("user", "ann"))).OverallCode.String() == "OVER_LIMIT" {
			break
		}
		passed++
		a.ask("ai", hits(300, descriptor("user", "ann")))
	}
	if passed != 4 {
		t.Errorf("%d calls of 300 passed a quota of 1,000, want 4", passed)
	}
	if b, _ := n.Look("tokens", "ann"); b.Used != 1200*crdt.Token {
		t.Errorf("%v are used", b.Used.Tokens())
	}
}

// Usage counts, whatever the other descriptors of the call say. One without hits of its own takes 1, as everywhere.
func TestUsageCountsBesideARefusal(t *testing.T) {
	a := newAsker(t, chargeNode(t, io.Discard))
	a.expect("OK: OK 0/10", a.ask("ai", hits(10, descriptor("client", "bob"))))
	a.expect("OVER_LIMIT: OVER_LIMIT 0/10 OK 700/1000", a.ask("ai", descriptor("client", "bob"), hits(300, descriptor("user", "bob"))))
	a.expect("OK: OK 699/1000", a.ask("ai", descriptor("user", "bob")))
	a.expect("OK: OK 0/1000", a.ask("ai", hits(5000, descriptor("user", "bob"))))
	a.expect("OVER_LIMIT: OVER_LIMIT 0/1000", a.ask("ai", hits(5, descriptor("user", "bob"))))
	a.expect("OK: OK 4/1000", a.ask("ai", givenBack(4310, descriptor("user", "bob"))))
}

// All addresses of one network share a bucket, and an API key is hashed, as for all who ask.
func TestEnvoysKeysAreThoseOfAllCallers(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a := newAsker(t, n)
	a.expect("OK: OK 2/3", a.ask("ai", descriptor("remote_address", "2001:db8:1::1")))
	a.expect("OK: OK 1/3", a.ask("ai", descriptor("remote_address", "2001:db8:1::2")))
	a.ask("ai", descriptor("apikey", "sk-1"))
	if b := n.call(t, "GET", "/v1/buckets/per-key/sk-1", ""); !strings.Contains(b.body, `"key":"0f2c10bf3d128c719c6bfa4ecbae94b7","tokens":99,`) {
		t.Error(b.body)
	}
}

// A limit that Envoy sends has no effect, and the log says so once for each rule.
func TestAnOverrideIsNotIgnoredWithoutAWord(t *testing.T) {
	var log program.Output
	n := chargeNode(t, &log)
	a := newAsker(t, n)
	for range 3 {
		d := descriptor("client", "cid")
		d.Limit = &overridePB{RequestsPerUnit: 2}
		a.ask("ai", d)
	}
	n.scrape(t, "envoy_overrides_ignored_total 3")
	if said := strings.Count(log.String(), "ignoring the limit override"); said != 1 {
		t.Errorf("the log speaks of it %d times: %s", said, log.String())
	}
}

// Where callers size the limit, a descriptor's own one counts.
func TestADescriptorBringsItsOwnLimit(t *testing.T) {
	n := chargeNode(t, io.Discard)
	a := newAsker(t, n)
	d := descriptor("tenant", "t7")
	d.Limit = &overridePB{RequestsPerUnit: 2, Unit: typev3.RateLimitUnit_MINUTE}
	a.expect("OK: OK 1/2", a.ask("ai", d))
	a.expect("OK: OK 0/2", a.ask("ai", d))
	a.expect("OVER_LIMIT: OVER_LIMIT 0/2", a.ask("ai", d))
	n.scrape(t, "envoy_overrides_ignored_total 0")
}
