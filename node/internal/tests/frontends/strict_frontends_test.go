package frontends

import (
	"regexp"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// The test provokes an "undecided" denial with a strict limit that has reached max_buckets. A
// cluster without a leader gives the same denial, but would need a second node.
func TestEveryFrontEndEnforcesAStrictLimit(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, `
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: twice, key: org, capacity: 2, refill_rate: 1/d, strict: true}
  - {name: full, key: org, capacity: 2, refill_rate: 1/d, max_buckets: 1, strict: true}
envoy: {domains: {edge: [{match: [{key: twice}], limit: twice}, {match: [{key: full}], limit: full}]}}
`)
	if d, err := f.Take("full", "first", 1); err != nil || !d.Allowed {
		t.Fatalf("%+v, %v", d, err)
	}
	for name, send := range map[string]func(sameTake) outcome{
		"take":     func(k sameTake) outcome { return f.post("take", k) },
		"reserve":  func(k sameTake) outcome { return f.post("reserve", k) },
		"batch":    func(k sameTake) outcome { return f.batch(k, false) },
		"atomic":   func(k sameTake) outcome { return f.batch(k, true) },
		"embedded": func(k sameTake) outcome { return f.middleware(k, true) },
		"client":   func(k sameTake) outcome { return f.middleware(k, false) },
		"check":    f.check, "TAKE": f.redisTake, "DECIDE": f.redisDecide, "envoy": f.askEnvoy, "Node.Take": f.nodeTake, "Node.Decide": f.nodeDecide,
	} {
		for i, want := range []outcome{"allowed", "allowed", "rate_limited"} {
			if got := send(sameTake{limit: "twice", key: name}); got != want {
				t.Errorf("%s, request %d: %q, want %q", name, i+1, got, want)
			}
		}
		want := "undecided"
		if name == "TAKE" || name == "Node.Take" { // these two do not report the reason for a denial
			want = "rate_limited"
		}
		if got := send(sameTake{limit: "full", key: name}); got != want {
			t.Errorf("%s, without room: %q, want %q", name, got, want)
		}
	}
	page := f.Scrape(t, `strict_max_buckets{bucket="full"} 1`, `token_bucket_live_keys{bucket="full"} 1`, `strict_no_room_total{bucket="twice"} 0`,
		`envoy_requests_total{result="ok"} 2`, `envoy_requests_total{result="over_limit"} 2`)
	if !regexp.MustCompile(`\nopenclaw_strict_no_room_total{bucket="full"} [1-9]`).MatchString(page) {
		t.Error("denials at max_buckets are not counted")
	}
}
