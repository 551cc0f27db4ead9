package accounts

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const blockLimits = `limits:
  - {name: daily, key: org, capacity: 10, window: day}
  - {name: burst, key: org, capacity: 10, refill_rate: 1/h}
  - {name: brief, key: org, capacity: 10, window: 10s}
  - {name: calls, key: org, capacity: 1, in_flight: true}
  - {name: address, key: ip, capacity: 1000, refill_rate: 1}
  - {name: pair, key: [user, ip], capacity: 1000, refill_rate: 1}
plans: {pro: {address: 2000, daily: 20}}
`

func TestABlockEndsOnAllNodes(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		wantAll := func(pattern string, buckets ...string) {
			t.Helper()
			for _, o := range nodes {
				for _, bucket := range buckets {
					o.Want("POST /v1/take/"+bucket, pattern)
				}
			}
		}
		a.OK("PUT /-/plans/org=acme?blocked=forever&plan=pro", "PUT /-/plans/org=kept?blocked=x&blocked_for=1m", "PUT /-/plans/org=kept?blocked=forever")
		a.Want(`PUT /-/plans/org=acme?replace=true {"blocked":"abuse","blocked_until":"2000-01-01T01:02:00+01:00"}`, `"nodes":3,"blocked_until":"2000-01-01T00:02:00Z"`)
		b.Want(`PUT /-/plans/ip=10.1.0.0%2F16 {"blocked":"abuse","blocked_for":"115s"}`, `"blocked_until":"2000-01-01T00:02:00`)
		c.Want("POST /-/plans org,blocked,blocked_for\nsheet,abuse,115s", `"customers":1`)
		backup := harness.NewOperator(a.Machine).Do("GET /-/backup", "")
		b.Restart()
		time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, 59, 0, time.UTC)))
		blocked := []string{"daily/acme", "burst/acme", "daily/sheet", "address/10.1.2.3"}
		wantAll(`^403 .* is blocked","code":"other","reason":"blocked"`, blocked...)
		time.Sleep(2 * time.Second)
		wantAll("^200 ", blocked...)
		harness.NewOperator(c.Machine).Do("POST /-/restore?merge=true", backup)
		b.Restart()
		time.Sleep(10 * time.Second)
		wantAll("^200 ", blocked...)
		wantAll("^403 ", "daily/kept")
		for _, o := range nodes {
			if list := o.Want("GET /-/plans", `"org=acme","plan":"pro","changed"`); strings.Contains(list, "abuse") || o.Node.Customers().Len().Customers != 2 {
				t.Errorf("%+v: %s", o.Node.Customers().Len(), list)
			}
		}
	})
}

func TestInvalidBlocksAreRejected(t *testing.T) {
	harness.Story(t, 1, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		for request, want := range map[string]string{
			"PUT /-/plans/org=a?blocked_for=1h":                                              "need a reason",
			"PUT /-/plans/org=a?blocked=&blocked_for=1h":                                     "need a reason",
			"PUT /-/plans/org=a?blocked=x&blocked_for=":                                      "invalid blocked_for",
			"PUT /-/plans/org=a?blocked=x&blocked_for=0s":                                    "invalid blocked_for",
			"PUT /-/plans/org=a?blocked=x&blocked_for=-1h":                                   "invalid blocked_for",
			"PUT /-/plans/org=a?blocked=x&blocked_for=3600":                                  "invalid blocked_for",
			"PUT /-/plans/org=a?blocked=x&blocked_for=999999999d":                            "invalid blocked_for",
			"PUT /-/plans/org=a?blocked=x&blocked_until=2030-01-01":                          "RFC 3339",
			"PUT /-/plans/org=a?blocked=x&blocked_until=1999-01-01T00:00:00Z":                "in the past",
			"PUT /-/plans/org=a?blocked=x&blocked_until=9999-01-01T00:00:00Z":                "within 100 years",
			"PUT /-/plans/org=a?blocked=x&blocked_for=1h&blocked_until=2030-01-01T00:00:00Z": "only one",
			"POST /-/plans org,blocked,blocked_until\na,x,\nb,x,tomorrow":                    "line 3: invalid blocked_until",
			"PUT /-/plans/ip=0.0.0.0%2F0?blocked=x":                                          "every address",
			"PUT /-/plans/ip=::%2F0?blocked=x":                                               "every address",
			"PUT /-/plans/ip=10.0.0.0%2F33?blocked=x":                                        "invalid network",
			"PUT /-/plans/ip=10.0.0.0%2F24?plan=pro":                                         "can only be blocked",
			"PUT /-/plans/ip=2001:db8::%2F48?plan=pro":                                       "can only be blocked",
			`PUT /-/plans/ip=10.0.0.0%2F24 {"overrides":{"address":5}}`:                      "several clients",
			"GET /v1/usage?ip=10.0.0.0/24":                                                   "several clients",
			`PUT /-/plans/org=a {"overrides":{"brief":{"refill_rate":1}}}`:                   "has no refill_rate",
		} {
			nodes[0].Want(request, "^400 .*"+want)
		}
		nodes[0].Want("GET /-/plans", `"customers":\[\]`)
	})
}

func TestBlockedNetworks(t *testing.T) {
	harness.Story(t, 3, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		b.OK("POST /v1/take/address/203.0.113.7") // its bucket caches that it is not blocked
		a.Want("PUT /-/plans/ip=203.0.113.0%2F24?blocked=abuse", `"customer":"ip=203.0.113.0/24"`)
		a.Want("POST /-/plans ip,blocked\n2001:DB8:1:0::/48,abuse\n::ffff:198.51.100.0/120,abuse", `"customers":2`)
		b.Restart()
		time.Sleep(5 * time.Second)
		long := strings.Repeat("x", 300)
		for bucket, network := range map[string]string{
			"address/203.0.113.7": "203.0.113.0/24", "address/::ffff:203.0.113.8": "203.0.113.0/24", "address/198.51.100.1": "198.51.100.0/24",
			"address/2001:db8:1:2::3": "2001:db8:1::/48", "pair/ann|203.0.113.7": "203.0.113.0/24", "pair?ip=203.0.113.7&user=" + long: "203.0.113.0/24",
			"pair/" + long + "|2001:db8:1::1": "2001:db8:1::/48",
		} {
			b.Want("POST /v1/take/"+bucket, `^403 .*"ip=`+network+` is blocked"`)
		}
		b.OK("POST /v1/take/address/203.0.114.7", "POST /v1/take/address/2001:db8:2::1", "POST /v1/take/daily/203.0.113.7", "POST /v1/take/pair/203.0.113.7|10.0.0.1")
		b.Want("GET /-/plans", `"ip=203.0.113.0/24","plan":"","blocked":"abuse"`)
		b.Want("PUT /-/plans/ip=203.0.113.7?blocked=", `"blocked_by":"ip=203.0.113.0/24"`)
		b.Want("GET /v1/usage?ip=2001:db8:1::1", `"blocked_by":"ip=2001:db8:1::/48"`)
		b.Want("GET /-/plans/ip=203.0.113.0%2F24", `"changed":"[^"]*"}`)
		b.OK("PUT /-/plans/ip=203.0.113.1%2F24?blocked=", "DELETE /-/plans/ip=2001:db8:1::%2F48")
		b.Want("POST /-/erase/ip=198.51.100.0%2F24", `"unblocked":true`)
		a.OK("POST /v1/take/address/203.0.113.7", "POST /v1/take/address/2001:db8:1::1", "POST /v1/take/address/198.51.100.1")

		// Limits treat an IPv6 /64 as one client, so this entry is stored as an ordinary customer,
		// and not as a blocked network.
		a.Want("PUT /-/plans/ip=2001:db8::%2F64?plan=pro&blocked=x", `"customer":"ip=2001:db8::/64","plan":"pro"`)
		a.Want("PUT /-/plans/ip=2001:db8::1%2F128?blocked=", `"customer":"ip=2001:db8::/64","plan":"pro","changed"`)
		a.Want("PUT /-/plans/ip=10.0.0.1%2F32?plan=pro&blocked=x", `"customer":"ip=10.0.0.1",`)
		if a.Node.Customers().HasBlockedNetworks() {
			t.Error("takes still look for networks")
		}
	})
}

func TestBlockedNetworksWithSeveralPrefixLengths(t *testing.T) {
	const site = "  - {name: site, key: {ip: true, ipv6_prefix: 48}, capacity: 9, refill_rate: 1}\n"
	const host = "  - {name: host, key: {ip: true, ipv6_prefix: 128}, capacity: 9, refill_rate: 1}\n"
	harness.Story(t, 1, "limits:\n"+site+host, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/ip=2001:db8:1::1?blocked=x", "POST /v1/take/host/2001:db8:1::2", "PUT /-/plans/ip=2001:db8:2::%2F48?blocked=x")
		a.Want("PUT /-/plans/ip=2001:db8:3::%2F56?blocked=x", `"customer":"ip=2001:db8:3::/56"`)
		for _, bucket := range []string{"site/2001:db8:1::2", "site/2001:db8:2::1", "host/2001:db8:2::1", "site/2001:db8:3::1", "host/2001:db8:3::1"} {
			a.Want("POST /v1/take/"+bucket, "^403 ")
		}
		a.OK("POST /v1/take/host/2001:db8:3:100::1", `PUT /-/plans/ip=2001:db8:4::%2F48 {"overrides":{"site":5}}`)
		a.Want(`PUT /-/plans/ip=2001:db8:4::%2F48 {"overrides":{"host":5}}`, "^400 ")
		a.Reload(2, "limits:\n"+site)
		a.Want("GET /-/plans?orphaned=true", `"customers":\[\]`)
		a.OK("PUT /-/plans/ip=2001:db8:3::%2F48?blocked=", "POST /v1/take/site/2001:db8:3:100::1")
		a.Want("POST /v1/take/site/2001:db8:3::1", "^403 ")
		a.OK("PUT /-/plans/ip=2001:db8:3::%2F56?blocked=", "POST /v1/take/site/2001:db8:3::1")
	})
}

func TestOverridesOfZeroAndUnlimited(t *testing.T) {
	harness.Story(t, 3, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		a.Want(`PUT /-/plans/org=zero {"plan":"pro","overrides":{"daily":0,"burst":{"capacity":0},"brief":0,"calls":0}}`, `{"limit":"daily","capacity":0,"refill_rate":0,"zero_capacity":true}`)
		a.Want("POST /-/plans org,daily,burst,brief,calls\nfree,unlimited,unlimited,unlimited,unlimited\nsheet,0,,,", `"customers":2`)
		a.OK(`PUT /-/plans/org=more {"overrides":{"brief":1000}}`)
		b.Restart()
		time.Sleep(5 * time.Second)
		b.Want("GET /-/plans/org=free", `{"limit":"daily","capacity":1000000000000,"refill_rate":0,"unlimited":true}`)
		for _, limit := range []string{"daily", "burst", "brief"} {
			b.Want("POST /v1/take/"+limit+"/zero", `^429 .*"rate_limited"`)
			for range 2 {
				b.Want("POST /v1/take/"+limit+"/free?cost=1000000", `^200  {`) // without RateLimit headers
			}
		}
		b.Want("POST /v1/reserve/calls/zero", "^429 ")
		b.OK("POST /v1/reserve/calls/free", "POST /v1/reserve/calls/free", "POST /v1/take/brief/more?cost=1000")
		b.Want("POST /v1/take/daily/sheet", "^429 ")
		b.Want("GET /v1/buckets/daily/free", `"used":2000000,`)
		b.OK("POST /v1/topup/daily?org=zero&tokens=5", "POST /v1/take/daily/zero?cost=5")
		b.Want("POST /v1/take/daily/zero", "^429 ")
		time.Sleep(10 * time.Second)
		b.OK("POST /v1/take/brief/more?cost=1000")
		a.OK(`PUT /-/plans/org=zero {"overrides":{"daily":null}}`, `PUT /-/plans/org=free {"overrides":{"daily":null}}`)
		b.OK("POST /v1/take/daily/zero?cost=20")
		b.Want("POST /v1/take/daily/free", "^429 ")
	})
}

func TestBlockedNetworksAddNoAllocationsToATake(t *testing.T) {
	harness.Story(t, 1, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		allocs := func() [2]float64 {
			return [2]float64{
				testing.AllocsPerRun(100, func() { a.Take("address", "203.0.113.7", 1) }),
				testing.AllocsPerRun(100, func() { a.Take("pair", "ann|203.0.113.7", 1) }),
			}
		}
		before := allocs()
		a.OK("PUT /-/plans/ip=10.0.0.0%2F8?blocked=abuse&blocked_for=1h")
		if after := allocs(); after != before {
			t.Errorf("%v allocations, and %v without a blocked network", after, before)
		}
	})
}
