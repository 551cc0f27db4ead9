package frontends

import (
	"regexp"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// An exempt address is allowed by every front end, and its requests are not counted. Other
// addresses are limited as usual.
func TestAnExemptAddressTakesNothing(t *testing.T) {
	c := fixture.FileConfig(t, `
version: 1
keys: {user: {header: X-User-ID}}
limits:
  - {name: per-ip, key: ip, capacity: 1, refill_rate: 1/d, exempt: [10.0.0.0/8, "::1"]}
  - {name: pages, key: [{path: 1}, ip], capacity: 1, refill_rate: 1/d, exempt: 10.0.0.0/8}
  - {name: per-user, key: user, capacity: 3, refill_rate: 1/d}
groups: {both: [per-ip, per-user]}
`)
	c.Envoy = map[string][]config.EnvoyRule{"edge": {{Match: []config.EnvoyEntry{{Key: "remote_address"}}, Limit: "per-ip"}}}
	n := harness.StartNode(t, c)
	for i, c := range []struct {
		method, path string
		status       int
		says         string // a regular expression that the response must match
	}{
		{"POST", "/v1/take/per-ip/10.1.2.3", 200, `"remaining":1,`},
		{"POST", "/v1/take/per-ip/10.1.2.3:5000", 200, `"remaining":1,`},
		{"POST", "/v1/take/per-ip/::1", 200, `"remaining":1,`},
		{"POST", "/v1/take/pages?path=/a/b&ip=10.1.2.3", 200, `"remaining":1,`},
		{"POST", "/v1/take/pages?path=/a/b&ip=10.1.2.3", 200, `"remaining":1,`},
		{"POST", "/v1/charge/per-ip/10.1.2.3?cost=9", 200, `"used":0,`},
		{"POST", "/v1/reserve/per-ip/10.1.2.3", 200, `"remaining":1,`},
		{"POST", "/v1/reserve/per-ip/10.1.2.3", 200, `"remaining":1,`},
		{"POST", "/v1/take/both?ip=10.1.2.3&user=ann", 200, `"per-user".*"remaining":2,`},
		{"POST", "/v1/take/both?ip=10.1.2.3&user=ann", 200, `"per-user".*"remaining":1,`},
		{"GET", "/v1/buckets/per-ip/10.1.2.3", 200, `"used":0,`},
		{"GET", "/v1/limits", 200, `"exempt":\["10.0.0.0/8","::/64"\]`},
		{"POST", "/v1/take/per-ip/11.1.2.3", 200, `"remaining":0,`},
		{"POST", "/v1/take/per-ip/11.1.2.3", 429, ``},
		{"POST", "/v1/take/pages?path=/a/b&ip=11.1.2.3", 200, `"remaining":0,`},
		{"POST", "/v1/take/pages?path=/a/b&ip=11.1.2.3", 429, ``},
	} {
		if a := n.Call(t, c.method, c.path, ""); a.StatusCode != c.status || !regexp.MustCompile(c.says).MatchString(a.Text) {
			t.Errorf("%d: %s: %d %s\nwant %d %s", i, c.path, a.StatusCode, a.Text, c.status, c.says)
		}
	}
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	for range 3 {
		a.Expect("OK: OK 1/1", a.Ask("edge", fixture.Descriptor("remote_address", "10.1.2.3")))
	}
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/1", a.Ask("edge", fixture.Descriptor("remote_address", "11.1.2.3")))
}
