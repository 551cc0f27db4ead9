package frontends

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

const matrixLimits = `
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: plain, key: org, capacity: 10, refill_rate: 1/d}
  - {name: crowded, key: org, capacity: 10, refill_rate: 1/d, max_buckets: 1}
  - {name: address, key: ip, capacity: 10, refill_rate: 1/d, exempt: [10.0.0.0/8]}
  - {name: sized-address, key: ip, capacity: 10, refill_rate: 1, sized_by: caller, exempt: [10.0.0.0/8]}
  - {name: trial, key: org, capacity: 10, refill_rate: 1/d, shadow: true}
  - {name: sized, key: org, capacity: 100, refill_rate: 1, sized_by: caller}
  - {name: tokens, key: org, capacity: 1000, refill_rate: 1/d, counts: tokens}
  - {name: warns, key: org, capacity: 10, refill_rate: 1/d, warn_at: 50%}
  - {name: pair, key: [org, user], capacity: 10, refill_rate: 1/d}
groups: {crowd: [crowded], amounts: [plain, tokens]}
plans: {large: {plain: 100}, small: {plain: 2}}
envoy:
  domains:
    edge:
`

// decisionCase is a take, its preconditions and its expected results.
type decisionCase struct {
	name     string
	take     sameTake
	customer string // the query that sets the customer's plan or block; "": none
	charged  int    // tokens that are charged before the take
	want     outcome
	used     float64 // the limit's usage after the take; for a group, that of its last limit
	counted  string  // the result in takes_total, for that limit
	except   map[string]outcome
	skip     string // front ends that cannot express the take
}

// frontEndWay is one way to send a take to a node.
type frontEndWay struct {
	name string
	send func(sameTake) outcome
}

// Every front end produces the same outcome, usage and metrics. They differ only in the encodings
// that http-decisions.md documents. The methods of frontEnds check those, and a case's except field
// lists the ones that change the outcome.
func TestEveryFrontEndDecidesAlike(t *testing.T) {
	yaml := matrixLimits
	for _, name := range []string{"plain", "crowded", "crowd", "address", "sized-address", "trial", "sized", "tokens", "amounts", "warns"} {
		yaml += fmt.Sprintf("      - {match: [{key: %s}], limit: %[1]s}\n", name)
	}
	f := startFrontEnds(t, yaml+"      - {match: [{key: pair}], limit: pair}\n")
	f.Take("crowded", "first", 5) // occupies a bucket that has too much usage to be evicted
	ways := []frontEndWay{
		{"take", func(k sameTake) outcome { return f.post("take", k) }},
		{"reserve", func(k sameTake) outcome { return f.post("reserve", k) }},
		{"check", f.check},
		{"batch", func(k sameTake) outcome { return f.batch(k, false) }},
		{"atomic", func(k sameTake) outcome { return f.batch(k, true) }},
		{"TAKE", f.redisTake},
		{"DECIDE", f.redisDecide},
		{"envoy", f.askEnvoy},
		{"Node.Take", f.nodeTake},
		{"Node.Decide", f.nodeDecide},
		{"embedded", func(k sameTake) outcome { return f.middleware(k, true) }},
		{"client", func(k sameTake) outcome { return f.middleware(k, false) }},
	}
	const block = "blocked=unpaid"
	for row, c := range []decisionCase{
		{name: "allowed", take: sameTake{limit: "plain", cost: 3}, want: "allowed", used: 3, counted: "allowed"},
		{name: "empty", take: sameTake{limit: "plain", cost: 3}, charged: 8, want: "rate_limited", used: 8, counted: "rejected"},
		{name: "block", take: sameTake{limit: "plain"}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block and a cost above the capacity", take: sameTake{limit: "plain", cost: 11}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block at max_buckets", take: sameTake{limit: "crowded"}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block in a group at max_buckets", take: sameTake{limit: "crowd"}, customer: block, want: "blocked", counted: "rejected", skip: "reserve Node.Take"},
		{name: "block and exempt", take: sameTake{limit: "address"}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block and shadow", take: sameTake{limit: "trial"}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block and a size", take: sameTake{limit: "sized", capacity: 101}, customer: block, want: "blocked", counted: "rejected"},
		{name: "block and no amount", take: sameTake{limit: "amounts"}, customer: block, want: "blocked", counted: "rejected", skip: "Node.Take"},
		{name: "larger plan", take: sameTake{limit: "plain", cost: 50}, customer: "plan=large", want: "allowed", used: 50, counted: "allowed"},
		{name: "cost above a smaller plan", take: sameTake{limit: "plain", cost: 3}, customer: "plan=small", want: "exceeds_capacity", counted: "rejected"},
		{name: "cost above the capacity", take: sameTake{limit: "plain", cost: 11}, want: "exceeds_capacity", counted: "rejected"},
		{name: "exempt", take: sameTake{limit: "address", cost: 3}, want: "allowed"},
		{name: "exempt, cost above the capacity", take: sameTake{limit: "address", cost: 11}, want: "allowed"},
		{name: "exempt and a size", take: sameTake{limit: "sized-address", cost: 3, capacity: 2}, want: "allowed", skip: "Node.Take"},
		{name: "shadow", take: sameTake{limit: "trial", cost: 3}, charged: 8, want: "allowed", used: 8, counted: "shadow"},
		{name: "shadow, cost above the capacity", take: sameTake{limit: "trial", cost: 11}, want: "allowed", counted: "shadow"},
		{name: "size", take: sameTake{limit: "sized", cost: 3, capacity: 5}, want: "allowed", used: 3, counted: "allowed", skip: "Node.Take"},
		{name: "cost above the size", take: sameTake{limit: "sized", cost: 6, capacity: 5}, want: "exceeds_capacity", counted: "rejected", skip: "Node.Take"},
		{name: "size above the maximum", take: sameTake{limit: "sized", cost: 101, capacity: 101}, want: "error", except: map[string]outcome{"envoy": "exceeds_capacity"}, skip: "Node.Take"},
		{name: "amount", take: sameTake{limit: "tokens", tokens: 900}, want: "allowed", used: 900, counted: "allowed"},
		{name: "amount in a group", take: sameTake{limit: "amounts", tokens: 7}, want: "allowed", used: 7, counted: "allowed", skip: "Node.Take"},
		{name: "no amount", take: sameTake{limit: "amounts"}, want: "error", skip: "Node.Take",
			except: map[string]outcome{"check": "allowed", "embedded": "allowed", "client": "allowed", "envoy": "allowed"}},
		{name: "no amount, and nothing left", take: sameTake{limit: "amounts"}, charged: 1000, want: "error", used: 1000, skip: "Node.Take",
			except: map[string]outcome{"check": "rate_limited", "embedded": "rate_limited", "client": "rate_limited", "envoy": "rate_limited"}},
		{name: "warning", take: sameTake{limit: "warns", cost: 6}, want: "allowed warns=50%", used: 6, counted: "allowed"},
		// The Envoy front end allows the request, and only warns about its config.
		{name: "one key for two parts", take: sameTake{limit: "pair"}, want: "error",
			except: map[string]outcome{"envoy": "allowed", "Node.Take": "allowed", "Node.Decide": "allowed", "embedded": "allowed"}},
	} {
		for column, way := range ways {
			if slices.Contains(strings.Fields(c.skip), way.name) {
				continue
			}
			f.checkDecision(c, way, fmt.Sprintf("10.0.%d.%d", row, column))
		}
	}
}

// checkDecision sets up a case for an unused key, sends its take in one way, and checks the
// outcome, the metrics and the usage.
func (f *frontEnds) checkDecision(c decisionCase, way frontEndWay, key string) {
	k, keyName := c.take, "org"
	k.key = key
	if strings.Contains(k.limit, "address") {
		keyName = "ip"
	}
	limits := f.Named(k.limit)
	limit := limits[len(limits)-1].Name
	if c.customer != "" {
		f.mustCall("PUT", "/-/plans/"+keyName+"="+k.key+"?"+c.customer)
	}
	if c.charged > 0 {
		f.mustCall("POST", fmt.Sprintf("/v1/charge/%s/%s?cost=%d", limit, k.key, c.charged))
	}
	before := f.takesTotal(limit)
	got := way.send(k)
	want, differs := c.except[way.name]
	if !differs {
		want = c.want
	}
	if way.name == "TAKE" {
		want, _, _ = strings.Cut(strings.NewReplacer("blocked", "never", "exceeds_capacity", "never").Replace(want), " ")
	}
	if got != want {
		f.t.Errorf("%s, %s: %q, want %q", c.name, way.name, got, want)
	}
	if differs {
		return
	}
	if c.counted != "" {
		before[c.counted]++
	}
	if after := f.takesTotal(limit); fmt.Sprint(after) != fmt.Sprint(before) {
		f.t.Errorf("%s, %s: counted %v, want %v", c.name, way.name, after, before)
	}
	if limit == "pair" || c.want == "error" && k.capacity > 0 || k.capacity > 100 {
		return // there is no such bucket
	}
	size := url.Values{"capacity": k.params()["capacity"], "refill_rate": k.params()["refill_rate"]}
	if used := f.used(limit + "/" + k.key + "?" + size.Encode()); used > c.used || used < c.used-0.5 {
		f.t.Errorf("%s, %s: %v used, want %v", c.name, way.name, used, c.used)
	}
}

func TestABlockedNetworkBeatsExemptionsOnEveryFrontEnd(t *testing.T) {
	f := startFrontEnds(t, `
keys: {org: {header: X-Org}}
limits:
  - {name: plain, key: ip, capacity: 100, refill_rate: 1}
  - {name: exempts, key: ip, capacity: 100, refill_rate: 1, exempt: [10.0.0.0/8, "2001:db8::/32"]}
  - {name: pair, key: [org, ip], capacity: 100, refill_rate: 1}
envoy:
  domains:
    edge: [{match: [{key: plain}], limit: plain}, {match: [{key: exempts}], limit: exempts}, {match: [{key: org}, {key: ip}], limit: pair}]
`)
	for _, network := range []string{"10.1.0.0/16", "2001:db8:1::/48"} {
		f.mustCall("PUT", "/-/plans/ip="+url.PathEscape(network)+"?blocked=unpaid&blocked_for=1h")
	}
	for address, want := range map[string]outcome{"10.1.2.3": "blocked", "10.2.0.1": "allowed", "2001:db8:1::1": "blocked", "2001:db8:2::1": "allowed"} {
		for _, limit := range []string{"plain", "exempts"} {
			k := sameTake{limit: limit, key: address}
			for i, got := range []outcome{f.post("take", k), f.post("reserve", k), f.check(k), f.batch(k, false), f.batch(k, true), f.redisDecide(k),
				strings.Replace(f.redisTake(k), "never", "blocked", 1), f.askEnvoy(k), f.nodeTake(k), f.nodeDecide(k), f.middleware(k, true), f.middleware(k, false)} {
				if got != want {
					t.Errorf("%s/%s, front end %d: %q, want %q", limit, address, i, got, want)
				}
			}
		}
		for _, org := range []string{"acme", strings.Repeat("x", 300)} { // with the long name, the address is hashed in the bucket's key
			a := f.Call(t, "GET", "/v1/check/pair", "", "X-Org", org, "X-Forwarded-For", address)
			r, err := f.envoy.Try(&ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("org", org, "ip", address)}})
			if got := f.decode(a.StatusCode, a.Header, nil); got != want || err != nil || (r.OverallCode == ratelimitv3.RateLimitResponse_OK) != (want == "allowed") {
				t.Errorf("%s with an org of %d bytes: %q, want %q; Envoy gets %v, %v", address, len(org), got, want, r, err)
			}
		}
	}
}
