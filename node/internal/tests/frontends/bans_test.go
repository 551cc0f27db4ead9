package frontends

import (
	"net/http"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

const bansYAML = `
limits:
  - {name: trap, key: ip, capacity: 2, window: 3000d, count_when: {path: /trap}}
  - {name: plain, capacity: 1, window: 3000d}
  - {name: stubborn, capacity: 2, window: 3000d, count_when: {denied_by: plain}}
  - {name: keyless, capacity: 2, window: 3000d, count_when: {path: /trap}}
groups: {site: [trap], pair: [plain, stubborn]}
envoy:
  domains:
    edge:
      - {match: [{key: pair}], limit: pair}
      - {match: [{key: remote_address}], prefix: true, limit: site}
      - {match: [{key: generic_key, value: all}], prefix: true, limit: keyless}
`

func TestEveryFrontEndCountsAndEnforcesABan(t *testing.T) {
	f := startFrontEnds(t, bansYAML)
	ways := f.everyWay(t)
	ways["Envoy"] = func(r *http.Request) int {
		response := f.envoy.Ask("edge", fixture.Descriptor("remote_address", r.Header.Get("X-Forwarded-For"), "path", r.RequestURI))
		return map[bool]int{true: 200, false: 429}[response.OverallCode == ratelimitv3.RateLimitResponse_OK]
	}
	for way, send := range ways {
		for i, path := range strings.Fields("/ /trap / /trap /") {
			if status := send(fixture.SiteRequest("GET a.example " + path)); (status == http.StatusTooManyRequests) != (i == 4) {
				t.Errorf("%s: request %d gets %d", way, i+1, status)
			}
		}
		f.mustCall("POST", "/v1/reset/site/203.0.113.7")
	}
	for range 3 {
		if f.envoy.Ask("edge", fixture.Descriptor("generic_key", "all", "path", "/trap")).OverallCode != ratelimitv3.RateLimitResponse_OK {
			t.Error("descriptors without a key have banned each other")
		}
	}
}

func TestEveryFrontEndCountsDenials(t *testing.T) {
	f := startFrontEnds(t, bansYAML)
	for way, take := range map[string]func(sameTake) outcome{
		"take": func(k sameTake) outcome { return f.post("take", k) }, "TAKE": f.redisTake, "DECIDE": f.redisDecide, "envoy": f.askEnvoy, "Decide": f.nodeDecide,
	} {
		for i, want := range []float64{0, 1, 2, 2} {
			got := take(sameTake{limit: "pair", key: way})
			if used := f.used("stubborn/" + way); used != want || (got == "allowed") != (i == 0) {
				t.Errorf("%s: take %d is %s, and the ban has counted %v", way, i+1, got, used)
			}
		}
	}
}
