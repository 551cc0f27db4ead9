package frontends

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestAddressConditionsInEveryFrontEnd(t *testing.T) {
	f := startFrontEnds(t, `
limits:
  - {name: all, key: global, capacity: 999, window: lifetime, unless: {ip: [10.0.0.0/8, 10.1.0.0/16, "2001:db8::1"]}}
  - {name: listed, key: global, capacity: 999, window: lifetime, when: {ip: 198.51.100.0/24}}
groups: {site: [all, listed]}
envoy: {domains: {edge: [{match: [{key: remote_address}], limit: site}]}}
`)
	for forwardedFor, want := range map[string]string{
		"10.200.0.1": "", "::ffff:10.0.0.1": "", "64:ff9b::a00:1": "", "2001:db8::1": "",
		"11.0.0.1": "all", "2001:db8::2": "all", "198.51.100.255": "all listed",
		"10.0.0.1, 203.0.113.7":     "all",        // the client has written the first entry
		"203.0.113.7, 10.0.0.1":     "all",        // a proxy that is not trusted
		"203.0.113.7, 198.51.100.1": "all listed", // an untrusted proxy cannot escape a deny list by adding an entry
		"198.51.100.1, 203.0.113.7": "all",
	} {
		for way, send := range f.everyWay(t) {
			r := fixture.SiteRequest("GET a.example /")
			r.Header.Set("X-Forwarded-For", forwardedFor)
			if got := f.counted(func() { send(r) }); got != want {
				t.Errorf("%s, from %s: %q counted, want %q", way, forwardedFor, got, want)
			}
		}
	}
	for address, want := range map[string]string{"10.0.0.1": "", "198.51.100.1": "all listed", "11.0.0.1": "all", "garbage": "all listed"} {
		if got := f.counted(func() { f.envoy.Ask("edge", fixture.Descriptor("remote_address", address)) }); got != want {
			t.Errorf("Envoy, from %s: %q counted, want %q", address, got, want)
		}
	}
	if got := f.counted(func() { f.mustCall("POST", "/v1/take/site") }); got != "all listed" {
		t.Errorf("a plain take: %q counted", got)
	}
}

func TestAnIPv4NetworkIsOneKeyInEveryFrontEnd(t *testing.T) {
	f := startFrontEnds(t, `
keys: {network: {ip: true, ipv4_prefix: 24, ipv6_prefix: 48}}
limits: [{name: wide, key: network, capacity: 999, window: lifetime, exempt: 10.0.0.0/24}]
groups: {site: [wide]}
envoy: {domains: {edge: [{match: [{key: remote_address}], limit: wide}]}}
`)
	ways := map[string]func(address string){
		"take":  func(address string) { f.mustCall("POST", "/v1/take/wide/"+address) },
		"named": func(address string) { f.mustCall("POST", "/v1/take/wide?network="+address) },
		"Redis": func(address string) { f.redis.Do(t.Context(), "TAKE", "wide", address) },
		"Envoy": func(address string) { f.envoy.Ask("edge", fixture.Descriptor("remote_address", address)) },
	}
	for way, send := range f.everyWay(t) {
		ways[way] = func(address string) {
			r := fixture.SiteRequest("GET a.example /")
			r.Header.Set("X-Forwarded-For", address)
			r.RemoteAddr = net.JoinHostPort(address, "1234") // without conditions, the middleware uses RemoteAddr and not the header
			if status := send(r); status != http.StatusOK {
				t.Errorf("%s, from %s: status %d", way, address, status)
			}
		}
	}
	for bucket, addresses := range map[string][]string{
		"203.0.113.0/24": {"203.0.113.7", "203.0.113.255", "::ffff:203.0.113.9", "64:ff9b::cb00:7101"},
		"203.0.114.0/24": {"203.0.114.0"},
		"2001:db8::/48":  {"2001:db8:0:1::1"},
	} {
		for _, address := range append(addresses, "10.0.0.7") {
			for _, send := range ways {
				send(address)
			}
		}
		if got := f.used("wide/" + url.PathEscape(bucket)); int(got) != len(addresses)*len(ways) {
			t.Errorf("%s has used %v, want %d", bucket, got, len(addresses)*len(ways))
		}
	}
	if got := f.used("wide/10.0.0.7"); got != 0 {
		t.Errorf("the exempt network has used %v", got)
	}
}

func TestABlockInsideAClientInEveryFrontEnd(t *testing.T) {
	const file = `
version: %d
keys: {network: {ip: true, %s}}
limits: [{name: wide, key: network, capacity: 999, window: lifetime}]
groups: {site: [wide]}
envoy: {domains: {edge: [{match: [{key: remote_address}], limit: wide}]}}
`
	f := startFrontEnds(t, fmt.Sprintf(file, 1, "ipv6_prefix: 64"))
	f.mustCall("PUT", "/-/plans/network=203.0.113.7?blocked=abuse")
	f.mustCall("PUT", "/-/plans/network=2001:db8:1:2::1?blocked=abuse")
	edited := fixture.WithFile(t, fixture.Config(t), fmt.Sprintf(file, 2, "ipv4_prefix: 24, ipv6_prefix: 48"))
	if err := f.Replace(edited.Limits, 2, "wide"); err != nil {
		t.Fatal(err)
	}
	ways := map[string]func(address string){
		"Take":  func(address string) { _, _ = f.Take("wide", address, 1) },
		"Redis": func(address string) { f.redis.Do(t.Context(), "TAKE", "wide", address) },
		"Envoy": func(address string) { f.envoy.Ask("edge", fixture.Descriptor("remote_address", address)) },
	}
	for way, send := range f.everyWay(t) {
		ways[way] = func(address string) {
			r := fixture.SiteRequest("GET a.example /")
			r.Header.Set("X-Forwarded-For", address)
			r.RemoteAddr = net.JoinHostPort(address, "1234")
			send(r)
		}
	}
	for address, want := range map[string]float64{
		"203.0.113.7": 0, "::ffff:203.0.113.7": 0, "64:ff9b::cb00:7107": 0, "2001:db8:1:2::9": 0, "203.0.113.8": 1, "2001:db8:1:3::1": 1,
	} {
		for way, send := range ways {
			before := f.used("wide/" + address)
			send(address)
			if got := f.used("wide/"+address) - before; got != want {
				t.Errorf("%s, from %s: %v allowed, want %v", way, address, got, want)
			}
		}
	}
}

// The middleware's default key is a /64. Released middleware does not say which address it stands
// for.
func TestTheDefaultKeyFollowsALongerIPv6Prefix(t *testing.T) {
	f := startFrontEnds(t, `limits:
  - {name: host, key: {ip: true, ipv6_prefix: 128}, capacity: 9, window: lifetime}
  - {name: site, key: ip, capacity: 9, window: lifetime}
  - {name: keyless, capacity: 9, window: lifetime}`)
	const network, address = "2001:db8::/64", "&key_address=2001:db8::1"
	for _, c := range []struct{ limit, attribute, want string }{
		{"host", address, "2001:db8::1/128"},
		{"host", "", network},
		{"host", "&key_address=2001:db8:1::1", network},
		{"host", "&key_address=invalid", network},
		{"site", address, network},
		{"keyless", address, network},
	} {
		path := c.limit + "/" + url.PathEscape(network)
		description := "keys=auto&peer=2001:db8::1" + c.attribute
		for i := range 2 { // the refund must find the same bucket
			taken := f.Call(t, "POST", "/v1/take/"+path, "", "X-RateLimit-Request", description).Text
			if !strings.Contains(taken, `"key":"`+c.want+`","cost":1,"remaining":8`) {
				t.Errorf("%+v, take %d: %s", c, i+1, taken)
			}
			f.Call(t, "POST", "/v1/refund/"+path, "", "X-RateLimit-Request", description)
		}
	}
}
