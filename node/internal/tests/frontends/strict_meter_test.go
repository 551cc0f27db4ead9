package frontends

import "testing"

func TestEveryFrontEndDeniesNewKeysOfAFullStrictMeter(t *testing.T) {
	f := startFrontEnds(t, `
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits: [{name: meter, key: org, capacity: unlimited, window: lifetime, max_buckets: 1, strict: true}]
envoy: {domains: {edge: [{match: [{key: meter}], limit: meter}]}}
`)
	if d, err := f.Take("meter", "first", 1); err != nil || !d.Allowed {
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
		want := "undecided"
		if name == "TAKE" || name == "Node.Take" { // these two do not report the reason for a denial
			want = "rate_limited"
		}
		if got := send(sameTake{limit: "meter", key: name}); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	f.Scrape(t, `strict_max_buckets{bucket="meter"} 1`) // the alert on a full strict limit needs it
}
