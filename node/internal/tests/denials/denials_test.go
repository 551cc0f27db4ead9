package denials

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestMain(m *testing.M) { harness.Main(m) }

const file = `version: 1
keys: {org: {header: X-Org}, user: {header: X-User-ID, lowercase: true}, secret: {header: X-Key, hash: true}}
limits:
  - {name: daily, key: org, capacity: 10, window: day}
  - {name: closed, key: org, capacity: 0}
  - {name: empty, key: org, capacity: 0, window: day}
  - {name: strict, key: org, capacity: 1, window: day, strict: true}
  - {name: slots, key: org, capacity: 1, in_flight: true}
  - {name: login, key: user, capacity: 1, refill_rate: 1/h, lockout: 1h}
  - {name: watched, key: user, capacity: 1, refill_rate: 1/h, shadow: true}
  - {name: pair, key: [org, user], capacity: 0}
  - {name: address, key: ip, capacity: 0}
  - {name: api-key, key: secret, capacity: 0}
  - {name: trial, key: org, capacity: 1, window: lifetime, then: credits}
  - {name: credits, key: org, capacity: 1, window: lifetime}
groups: {both: [closed, empty], api: [daily, watched]}
`

func play(t *testing.T, count int, story func(t *testing.T, net *memnet.Network, nodes []*harness.Operator)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, count, func(c *config.Config) { *c = fixture.WithFile(t, *c, file) })
		defer harness.StopAll(machines...)
		var nodes []*harness.Operator
		for _, m := range machines {
			nodes = append(nodes, harness.NewOperator(m))
		}
		time.Sleep(5 * time.Second)
		story(t, net, nodes)
	})
}

// send makes a request with headers such as "X-Org: acme", and lets gossip spread its effect.
func send(n *harness.Operator, path string, headers ...string) {
	r := httptest.NewRequestWithContext(n.T.Context(), "POST", path, nil)
	r.RemoteAddr = "127.0.0.1:1000"
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	server := n.Server()
	r.Header.Set("Authorization", fixture.OperatorBearer(n.T, &n.Config))
	server.ServeHTTP(httptest.NewRecorder(), r)
	time.Sleep(300 * time.Millisecond)
}

func read(n *harness.Operator, query string) (all api.Denials) {
	n.T.Helper()
	if err := json.Unmarshal([]byte(n.Do("GET /v1/denials?"+query, "")), &all); err != nil {
		n.T.Fatal(err)
	}
	return all
}

// want compares rows of the form "COUNT LIMIT KEY REASON COST [shadow] [locked]", in any order.
func want(n *harness.Operator, query string, rows ...string) {
	n.T.Helper()
	var got []string
	for _, d := range read(n, query).Denials {
		row := fmt.Sprintf("%d %s %s %s %d", d.Count, d.Limit, d.Key, d.Reason, d.Cost)
		if d.Shadow {
			row += " shadow"
		}
		if d.Locked {
			row += " locked"
		}
		got = append(got, row)
	}
	slices.Sort(got)
	slices.Sort(rows)
	if !slices.Equal(got, rows) {
		n.T.Errorf("%s: ?%s has\n%s\nwant\n%s", n.Config.Node, query, strings.Join(got, "\n"), strings.Join(rows, "\n"))
	}
}

func TestEachKindOfDenialCountsOnceAcrossTheCluster(t *testing.T) {
	play(t, 3, func(_ *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK(`PUT /-/plans/org=unpaid {"blocked":"unpaid"}`, "POST /v1/take/daily/idle?cost=10", "POST /v1/take/daily/large?cost=7")
		for _, path := range []string{"take/strict/ann", "reserve/slots/ann?ttl=5m", "take/login/ann", "take/watched/ann", "take/trial/ann?cost=2"} {
			send(a, "/v1/"+path)
		}
		for _, n := range nodes {
			for _, path := range []string{
				"take/daily/large?cost=5", "take/daily/huge?cost=11", "take/both/unpaid", "take/strict/ann", "reserve/slots/ann", "take/login/ann",
				"take/watched/ann", "take/trial/ann", "take/both/two", "check/daily",
			} {
				send(n, "/v1/"+path)
			}
			send(n, "/v1/check/api", "X-Org: other")
			send(n, "/v1/wait/reserve/slots/ann", "X-RateLimit-Wait: 1s")
		}
		for _, n := range nodes {
			want(n, "", "3 daily large rate_limited 5", "3 daily huge exceeds_capacity 11", "3 closed unpaid blocked 1", "3 strict ann rate_limited 1",
				"6 slots ann rate_limited 1", "3 login ann rate_limited 1 locked", "3 watched ann rate_limited 1 shadow", "3 trial ann rate_limited 1",
				"3 closed two rate_limited 1", "3 daily  no_key 1", "3 watched  no_key 0 shadow")
			page := n.Server().Page()
			for _, series := range []string{`{bucket="slots",reason="rate_limited"} 2`, `{bucket="strict",reason="rate_limited"} 1`, `{bucket="watched",reason="rate_limited"} 0`} {
				if !strings.Contains(page, "\nopenclaw_denials_total"+series+"\n") {
					n.T.Errorf("%s lacks openclaw_denials_total%s", n.Config.Node, series)
				}
			}
		}
		want(a, "n=1", "6 slots ann rate_limited 1")
	})
}

func TestSilentMembersAreListedAsMissing(t *testing.T) {
	play(t, 3, func(t *testing.T, net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		defer net.HealAll()
		if all := read(nodes[0], ""); !slices.Equal(all.Missing, []string{"edge-2"}) {
			t.Errorf("%v are missing, want edge-2", all.Missing)
		}
		time.Sleep(5 * time.Second)
		send(nodes[2], "/v1/take/strict/ann")
		want(nodes[2], "", "1 strict ann undecided 1")
	})
}

func TestAQuerySelectsByLimitAndByAnyFormOfAKey(t *testing.T) {
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		for _, path := range []string{"closed/ann", "closed/bob", "pair?org=bob&user=Ann", "api-key/sk-secret"} {
			send(n, "/v1/take/"+path)
		}
		ann, bob, pair := "1 closed ann rate_limited 1", "1 closed bob rate_limited 1", "1 pair bob|ann rate_limited 1"
		want(n, "key=ann", ann, pair)
		want(n, "key=ANN", pair)
		want(n, "key=bob|Ann", pair)
		want(n, "key=org=ann", ann)
		want(n, "limit=both", ann, bob)
		want(n, "limit=closed&key=bob", bob)
		hash := read(n, "limit=api-key").Denials[0].Key
		for _, form := range []string{"sk-secret", hash, "sha256:" + hash, "secret=sk-secret"} {
			want(n, "key="+url.QueryEscape(form), "1 api-key "+hash+" rate_limited 1")
		}
		long := strings.Repeat("x", 300)
		for query, path := range map[string]string{"org=" + long: "closed?org=" + long, "user=cat": "pair?user=cat&org=y" + long, "ip=203.0.113.0/24": "address/203.0.113.7"} {
			send(n, "/v1/take/"+path)
			if rows := read(n, "key="+query).Denials; len(rows) != 1 {
				t.Errorf("%.20s has %d rows, want 1", query, len(rows))
			}
		}
		n.Want("GET /v1/denials?limit=typo", "^404 .*unknown limit")
		n.Want("GET /v1/denials?lmit=daily", "^400 .*lmit")
		n.Want("GET /v1/denials?n=1001", "^400 .*1000")
	})
}

func TestARowStaysWithItsCustomerAfterAnEdit(t *testing.T) {
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		send(n, "/v1/take/pair?org=acme&user=bob")
		send(n, "/v1/take/closed/acme")
		edited := strings.NewReplacer("[org, user]", "[user, org]", "closed", "renamed").Replace(file)
		if err := n.Replace(fixture.WithFile(t, n.Config, edited).Limits, 2, "pair", "closed"); err != nil {
			t.Fatal(err)
		}
		want(n, "key=org=acme", "1 pair acme|bob rate_limited 1", "1 closed acme rate_limited 1")
		want(n, "key=org=bob")
		n.OK("POST /-/erase/org=acme")
		want(n, "")
	})
}

func TestBatchesAndWaitsWithoutAKeyCount(t *testing.T) {
	play(t, 1, func(_ *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].Want(`POST /v1/take {"takes":[{"limit":"daily"}]}`, "^400")
		send(nodes[0], "/v1/wait/take/daily", "X-RateLimit-Wait: 1s")
		want(nodes[0], "", "2 daily  no_key 1")
	})
}

func TestASampleHasNoSecrets(t *testing.T) {
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n, long := nodes[0], "/"+strings.Repeat("é", 100)
		for i, tc := range []struct{ target, path string }{
			{"/orders/42?token=SECRET", "/orders/42"},
			{"/cart;jsessionid=SECRET", "/cart"},
			{"http://ann:SECRET@api.example/createPaymentIntent", "/createPaymentIntent"},
			{"/bot/sk-SECRET/0123456789abcdefSECRET/send", "/bot/sk-…/012…/send"},
			{long, long[:127]},
		} {
			send(n, "/v1/check/api-key", fmt.Sprint("X-Key: SECRET", i), "X-Original-URI: "+tc.target, "X-Original-Method: GET",
				"X-Forwarded-Host: api.example", "X-Forwarded-For: 203.0.113.7")
			got := read(n, "n=1").Denials[0].Request
			if want := (api.DeniedRequest{Method: "GET", Host: "api.example", Path: tc.path, IP: "203.0.113.7"}); got == nil || *got != want {
				t.Errorf("the sample of %s is %+v, want %+v", tc.target, got, want)
			}
		}
		if body := n.Do("GET /v1/denials", ""); strings.Contains(body, "SECRET") {
			t.Error("the rows have a secret:", body)
		}
	})
}

func TestRowsEndWithAnErasureOrAnIdleHour(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, 1, func(_ *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		for _, path := range []string{"closed/ann", "pair?org=ann&user=x", "closed/bob"} {
			send(n, "/v1/take/"+path)
		}
		n.OK("POST /-/erase/org=ann")
		want(n, "", "1 closed bob rate_limited 1")
		time.Sleep(59 * time.Minute)
		send(n, "/v1/take/closed/ann")
		want(n, "", "1 closed ann rate_limited 1", "1 closed bob rate_limited 1")
		time.Sleep(2 * time.Minute)
		want(n, "", "1 closed ann rate_limited 1")
	})
}

func TestAFloodOfKeysDisplacesNoSteadyCustomer(t *testing.T) {
	fixture.SkipIfShort(t)
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		for i := range 1_000_000 {
			_, _ = n.Take("closed", fmt.Sprint("flood", i), 1)
			if i%1000 == 0 {
				_, _ = n.Take("closed", "steady", 1)
			}
		}
		want(n, "n=1", "1000 closed steady rate_limited 1")
		if all := read(n, ""); all.Dropped != 1_000_000-9_999 {
			t.Errorf("%d denials were dropped, want all that 9,999 rows do not hold", all.Dropped)
		}
	})
}

func TestTheRecordsBeginAfterTheLastLoss(t *testing.T) {
	play(t, 2, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		for _, tc := range []struct {
			name string
			lose func()
		}{
			{"a restart", func() { nodes[1].Restart() }},
			{"a flood", func() {
				for i := range 10_001 {
					_, _ = nodes[1].Take("closed", fmt.Sprint("flood", i), 1)
				}
			}},
		} {
			before := time.Now().Add(-time.Second)
			tc.lose()
			time.Sleep(20 * time.Second)
			all := read(nodes[0], "key=ann")
			if all.Since.Before(before) || time.Since(all.Since) < 10*time.Second || len(all.Missing) > 0 {
				t.Errorf("after %s at %v, the records begin at %v, and %v are missing", tc.name, before, all.Since, all.Missing)
			}
		}
	})
}

func TestARepeatedDenialAllocatesNothing(t *testing.T) {
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.MustTake("daily", "ann", 10)
		for name, take := range map[string]func(){
			"Take":   func() { _, _ = n.Take("daily", "ann", 1) },
			"Decide": func() { _, _ = n.Decide(node.Request{Limit: "daily", Key: "ann"}) },
		} {
			if allocations := testing.AllocsPerRun(100, take); allocations > 0 {
				t.Errorf("%s allocates %v times", name, allocations)
			}
		}
		want(n, "", "202 daily ann rate_limited 1")
	})
}

func TestTheLogHasBoundedLinesWithAllCounts(t *testing.T) {
	play(t, 1, func(t *testing.T, _ *memnet.Network, nodes []*harness.Operator) {
		n, path := nodes[0], filepath.Join(t.TempDir(), "edge.yaml")
		deny := func(key string, times int) {
			for range times {
				_, _ = n.Take("closed", key, 1)
			}
		}
		wantLines := func(pattern string, want int) {
			t.Helper()
			if got := len(regexp.MustCompile(pattern).FindAllString(n.Log.String(), -1)); got != want {
				t.Errorf("%d lines match %s, want %d", got, pattern, want)
			}
		}
		deny("before", 1)
		time.Sleep(2 * time.Second)
		if err := os.WriteFile(path, []byte(file+"log_denials: true\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Node.ReloadFrom(path, false); err != nil {
			t.Fatal(err)
		}
		deny("<b>\n\x1b[2J", 5)
		for i := range 150 {
			deny(fmt.Sprint("key", i), 2)
		}
		time.Sleep(2 * time.Second)
		deny("<b>\n\x1b[2J", 3)
		time.Sleep(5 * time.Second)
		wantLines("msg=denied ", 100)
		wantLines("more denials.* rows=51 count=102 ", 1)
		time.Sleep(5 * time.Second)
		wantLines(`limit=closed key="<b>\\n\\x1b\[2J" reason=rate_limited shadow=false locked=false count=[53] `, 2)
		wantLines("key=before", 0)
		deny("<b>\n\x1b[2J", 7)
		n.Restart()
		wantLines(" count=7 ", 1)
	})
}
