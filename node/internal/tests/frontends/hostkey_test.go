package frontends

import (
	"net/http"
	"net/url"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/middleware"
)

func TestAllSpellingsOfAHostShareABucket(t *testing.T) {
	f := startFrontEnds(t, `
keys: {site: {host: true}}
limits:
  - {name: tenant, key: {host: true}, capacity: 999, window: lifetime}
  - {name: pair, key: [site, {method: true}], capacity: 999, window: lifetime}
envoy: {domains: {edge: [{match: [{key: host}], limit: tenant}]}}
`)
	post := func(path string) bool { return f.Call(t, "POST", path, "").StatusCode == http.StatusOK }
	ways := map[string]func(host string) (allowed bool){
		"take":  func(host string) bool { return post("/v1/take/tenant/" + url.PathEscape(host)) },
		"named": func(host string) bool { return post("/v1/take/tenant?host=" + url.QueryEscape(host)) },
		"Redis": func(host string) bool { return f.redis.Do(t.Context(), "TAKE", "tenant", host).Err() == nil },
	}
	for way, serve := range f.middlewares(middleware.Config{Limit: "tenant", ConfiguredKeys: true}, nil) {
		ways[way] = func(host string) bool {
			r := fixture.SiteRequest("GET a.example /")
			r.Host = host
			return serve(r) == http.StatusOK
		}
	}
	envoy := func(host string) {
		if _, err := f.envoy.Try(&ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("host", host)}}); err != nil {
			t.Errorf("Envoy, %q: %v", host, err)
		}
	}
	for bucket, hosts := range map[string][]string{
		"a.example":     {"a.example", "A.Example", "a.example:8443", "a.example.", "A.example.:1", "a.example:"},
		"[2001:db8::1]": {"[2001:db8::1]:80", "[2001:DB8:0::0001]"},
		"\x00":          {"", ".", ":80", "a.example:x", "a.example:1:2", "a.example,b.example", "u@a.example", "a..example", "a.example/x", "[zz]"},
	} {
		valid := bucket != "\x00"
		for _, host := range hosts {
			for way, send := range ways {
				if send(host) != valid {
					t.Errorf("%s, %q: want allowed to be %t", way, host, valid)
				}
			}
			if post("/v1/take/pair/"+url.PathEscape(host+"|GET")) != valid || post("/v1/take/pair?method=GET&site="+url.QueryEscape(host)) != valid {
				t.Errorf("a composite key with %q: want allowed to be %t", host, valid)
			}
			envoy(host) // the Envoy front end cannot reject an invalid host, so such hosts share a bucket
		}
		want, wantPair := len(hosts), 0
		if valid {
			want, wantPair = len(hosts)*(len(ways)+1), 2*len(hosts)
		}
		if got, pair := f.used("tenant/"+url.PathEscape(bucket)), f.used("pair/"+url.PathEscape(bucket+"|GET")); int(got) != want || int(pair) != wantPair {
			t.Errorf("%q has used %v, and %v of the composite key; want %d and %d", bucket, got, pair, want, wantPair)
		}
	}
}
