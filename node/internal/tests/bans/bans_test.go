package bans

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const scanner, visitor = "203.0.113.7", "203.0.113.8"

// send sends a request about "METHOD PATH" from an address to a route, as a proxy does. headers has
// pairs of a name and a value, which may be "absent".
func send(o *harness.Operator, route, address, request string, headers ...string) *httptest.ResponseRecorder {
	server := o.Server() // creates the operator token
	method, path, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequestWithContext(o.T.Context(), http.MethodPost, route, nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:5000"
	r.Header = http.Header{"X-Forwarded-For": {address}, "X-Forwarded-Method": {method}, "X-Forwarded-Uri": {path}}
	r.Header.Set("Authorization", fixture.OperatorBearer(o.T, &o.Config))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
		if headers[i+1] == "absent" {
			r.Header.Del(headers[i])
		}
	}
	server.ServeHTTP(w, r)
	return w
}

// expect sends a check of the group site, and returns its Retry-After.
func expect(o *harness.Operator, address, request string, status int, headers ...string) time.Duration {
	o.T.Helper()
	w := send(o, "/v1/check/site", address, request, headers...)
	if w.Code != status {
		o.T.Errorf("%s: %s from %s gets %d, want %d: %s", o.Config.Node, request, address, w.Code, status, w.Body)
	}
	seconds, _ := strconv.Atoi(w.Header().Get("Retry-After"))
	return time.Duration(seconds) * time.Second
}

// observe reports a response, and checks how many buckets count it.
func observe(o *harness.Operator, address, request string, status, counted int) {
	o.T.Helper()
	w := send(o, fmt.Sprint("/v1/observe/site?status=", status), address, request)
	if want := fmt.Sprintf(`{"counted":%d}`, counted); strings.TrimSpace(w.Body.String()) != want {
		o.T.Errorf("%s with %d from %s: %s, want %s", request, status, address, w.Body, want)
	}
}

func wantMetric(o *harness.Operator, line string) {
	o.T.Helper()
	if !strings.Contains(o.Server().Page(), "\nopenclaw_token_bucket_"+line+"\n") {
		o.T.Errorf("%s lacks the metric %s", o.Config.Node, line)
	}
}

func alone(t *testing.T, yaml string, play func(o *harness.Operator)) {
	harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) { play(nodes[0]) })
}

func TestABanReachesAllNodesAndEndsWhenItSays(t *testing.T) {
	for _, kind := range []string{"refill_rate: 3/h", "window: 5h", "window: 2h, sliding: true", "refill_rate: 3/m, lockout: [10m, 24h]", "window: day, lockout: [1m, 48h]"} {
		yaml := `
groups: {site: [per-ip, guesses]}
limits:
  - {name: per-ip, key: ip, capacity: 100, refill_rate: 10}
  - {name: guesses, key: ip, capacity: 3, count_when: {path: /login, status: [401, 403]}, ` + kind + "}"
		t.Run(kind, func(t *testing.T) {
			harness.Story(t, 3, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
				for _, o := range nodes {
					expect(o, scanner, "POST /login", 200)
					observe(o, scanner, "POST /login", 200, 0)
					observe(o, scanner, "POST /other", 401, 0)
					observe(o, scanner, "POST /login", 401, 1)
					time.Sleep(time.Second)
				}
				wait := expect(nodes[0], scanner, "GET /", 429)
				time.Sleep(time.Second)
				for _, o := range nodes {
					expect(o, scanner, "GET /", 429)
					expect(o, visitor, "POST /login", 200)
					observe(o, scanner, "POST /login", 403, 0)
					wantMetric(o, `counted_total{bucket="guesses"} 1`)
				}
				nodes[1].Want("GET /v1/denials", `"limit":"guesses","key":"`+scanner)
				nodes[1].Want("GET /-/usage?limit=guesses", scanner)
				harness.RestartAfter(wait*8/10-20*time.Second, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
				left := expect(nodes[2], scanner, "GET /", 429)
				if left > wait*3/10+time.Minute {
					t.Errorf("Retry-After was %v, and is %v after 80%% of that", wait, left)
				}
				harness.RestartAfter(left, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
				expect(nodes[1], scanner, "GET /", 200)
			})
		})
	}
}

const stubborn = `
groups: {site: [per-ip, stubborn], tried: [trial, ignored]}
limits:
  - {name: per-ip, key: ip, capacity: 2, window: day}
  - {name: stubborn, key: ip, capacity: 3, refill_rate: 3/m, lockout: 48h, count_when: {denied_by: per-ip}}
  - {name: trial, key: ip, capacity: 1, window: day, shadow: true}
  - {name: ignored, key: ip, capacity: 1, window: day, count_when: {denied_by: trial}}
`

func TestDenialsStartALockoutDespiteAnotherRetryAfter(t *testing.T) {
	alone(t, stubborn, func(o *harness.Operator) {
		for i, status := range []int{200, 200, 429, 429, 429} {
			if wait := expect(o, scanner, "GET /", status); wait > 25*time.Hour {
				t.Errorf("request %d is locked out for %v", i+1, wait)
			}
		}
		if wait := expect(o, scanner, "GET /", 429); wait < 48*time.Hour {
			t.Errorf("the first denial of the ban says %v", wait)
		}
		wantMetric(o, `counted_total{bucket="stubborn"} 3`)
		o.OK("POST /v1/reset/site/" + scanner)
		expect(o, scanner, "GET /", 200)
	})
}

func TestOnlyAUsedUpLimitCountsAsADenial(t *testing.T) {
	alone(t, stubborn, func(o *harness.Operator) {
		o.OK("PUT /-/plans/ip=" + visitor + "?blocked=abuse")
		for range 3 {
			expect(o, visitor, "GET /", 429)
			o.Want("POST /v1/take/site/"+scanner+"?cost=3", "^400 ")
			o.OK("POST /v1/take/tried/" + scanner)
		}
		o.OK("POST /v1/take/site/"+scanner+"?cost=2", "POST /v1/charge/per-ip/198.51.100.1?cost=2")
		if w := send(o, "/v1/wait/take/site/"+scanner, "", "", "X-RateLimit-Wait", "1s", "X-RateLimit-Queue", "per-ip"); w.Code != 429 {
			t.Errorf("a wait gets %d: %s", w.Code, w.Body)
		}
		wantMetric(o, `counted_total{bucket="stubborn"} 0`)
		wantMetric(o, `counted_total{bucket="ignored"} 0`)

		o.Want("POST /v1/take/site/"+scanner+"?cost=2", "^429 ")
		o.Want(`POST /v1/take {"takes":[{"limit":"site","key":"198.51.100.1"}]}`, "^429 ")
		o.Want(`POST /v1/take {"takes":[{"limit":"site","key":"198.51.100.1"}],"atomic":true}`, "^429 ")
		o.ExpectLevel("a cost of 2", "stubborn", scanner, 2, 0.1)
		o.ExpectLevel("two batches", "stubborn", "198.51.100.1", 1, 0.1)
	})
}

func TestNobodyIsBannedOnAGuess(t *testing.T) {
	const yaml = `
groups: {site: [trap, missing]}
limits:
  - {name: trap, key: ip, capacity: 1, window: day, exempt: 192.0.2.0/24, unless: {header: X-Staff}, count_when: {method: GET, path: /wp-login.php}, max_buckets: 1}
  - {name: missing, key: ip, capacity: 5, window: day, count_when: {status: 4xx}}
`
	alone(t, yaml, func(o *harness.Operator) {
		expect(o, "192.0.2.1", "GET /wp-login.php", 200)
		expect(o, "127.0.0.1", "GET /wp-login.php", 200)
		expect(o, scanner, "GET /wp-login.php", 200, "X-Staff", "yes")
		if w := send(o, "/v1/check/site", scanner, "GET /", "X-Forwarded-Uri", "absent"); w.Code != 200 {
			t.Errorf("without a path: %d", w.Code)
		}
		expect(o, scanner, "GET /", 200)
		o.OK("POST /v1/take/site/" + scanner)
		observe(o, "::1", "GET /", 404, 0)
		for _, status := range []int{200, 429, 499, 500} {
			observe(o, scanner, "GET /", status, 0)
		}
		o.Want(`POST /v1/observe/site {"responses":[{"status":404,"request":"path=%2F"}]}`, `"counted":0,"limits":\[{"limit":"missing","statuses":\["4xx"\],"key_attributes":\["peer"`)
		for _, limit := range []string{"trap", "missing"} {
			wantMetric(o, `counted_total{bucket="`+limit+`"} 0`)
			if held := o.Find(limit).Held.Load(); held != 0 {
				t.Errorf("%s has %d buckets", limit, held)
			}
		}

		expect(o, scanner, "GET /wp-login.php", 200)
		for i := range 300 { // there is no room for these
			expect(o, fmt.Sprint("198.51.", i/200, ".", i%200), "GET /wp-login.php", 200)
		}
		expect(o, scanner, "GET /", 429)
		wantMetric(o, `takes_total{bucket="trap",result="overflow"} 0`)
	})
}

const trap = `
groups: {site: [per-ip, trap], llm: [tokens, trap]}
limits:
  - {name: per-ip, key: ip, capacity: 100, window: day}
  - {name: tokens, key: user, counts: tokens, capacity: 100, window: day}
  - {name: trap, key: ip, capacity: 2, window: day, warn_at: 10%, count_when: {method: GET, path: /wp-login.php}}
`

func TestOddSpellingsDoNotEscape(t *testing.T) {
	alone(t, trap, func(o *harness.Operator) {
		for i, request := range [][]string{
			{"GET /WP-login.php"}, {"GET //a/../wp-login.php?x"}, {"get /%77p-login.php"}, {"GET /" + strings.Repeat("a/", 5000)},
			{"GET /wp-login.php", "X-Original-Uri", "/"}, {"GET /wp-login.php", "X-Original-Method", "POST"},
		} {
			address := fmt.Sprint("198.51.100.", i)
			for _, status := range []int{200, 200, 429} {
				expect(o, address, request[0], status, request[1:]...)
			}
		}
	})
}

func TestAnAllowedRequestRevealsNoBan(t *testing.T) {
	alone(t, trap, func(o *harness.Operator) {
		for range 2 {
			if w := send(o, "/v1/check/site", scanner, "GET /wp-login.php"); strings.Contains(fmt.Sprint(w.Header()), "trap") {
				t.Errorf("the headers are %v", w.Header())
			}
		}
		if w := send(o, "/v1/check/site", scanner, "GET /"); !strings.Contains(fmt.Sprint(w.Header()["RateLimit"]), `"trap"`) { //nolint:staticcheck // its spelling
			t.Errorf("a denial has the headers %v", w.Header())
		}
		if body := o.Send("POST /v1/take/site/" + visitor); strings.Contains(body, "trap") {
			t.Errorf("a take gets %s", body)
		}
		o.ExpectLevel("after a denial", "per-ip", scanner, 98, 0)
	})
}

func TestOnlyAChargeByNameCounts(t *testing.T) {
	alone(t, trap, func(o *harness.Operator) {
		expect(o, scanner, "GET /wp-login.php", 200)
		const keys = "?user=ann&ip=" + scanner
		o.OK("POST /v1/charge/site/"+scanner+"?cost=5", "POST /v1/credit/site/"+scanner+"?tokens=5", "POST /v1/charge/llm?user=ann&tokens=1")
		o.OK("POST /v1/take/llm"+keys+"&cost=3&idempotency_key=a", "POST /v1/refund/llm"+keys+"&cost=3&idempotency_key=a")
		o.Want("POST /v1/refund/site/"+scanner, "^204 ")
		_, id, _ := strings.Cut(o.Want("POST /v1/reserve/llm"+keys+"&tokens=9", "^200 "), `"id":"`)
		id, _, _ = strings.Cut(id, `"`)
		o.OK("POST /v1/settle/" + id + "?tokens=20")
		o.ExpectLevel("after the group's operations", "trap", scanner, 1, 0)

		o.OK("POST /v1/charge/trap/" + scanner + "?cost=1000")
		o.ExpectLevel("after a charge", "trap", scanner, 0, 0)
		for _, call := range []string{"take/site/" + scanner, "take/trap/" + scanner, "reserve/llm" + keys + "&tokens=1"} {
			o.Want("POST /v1/"+call, "^429 ")
		}
		if d, err := o.Take("trap", scanner, 1); err != nil || d.Allowed {
			t.Errorf("Take: %+v, %v", d, err)
		}
		o.MustTake("trap", visitor, 50)
		o.ExpectLevel("after Take", "trap", visitor, 2, 0)
	})
}

func TestAPartitionOrAStrictLimitChangesNoBan(t *testing.T) {
	yaml := strings.Replace(trap, "capacity: 2,", "capacity: 2, on_partition: share,", 1)
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(30 * time.Second)
		for _, status := range []int{200, 200, 429} {
			expect(nodes[0], scanner, "GET /wp-login.php", status)
		}
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(time.Minute)
		for _, o := range nodes {
			o.Reload(2, strings.Replace(yaml, "capacity: 100,", "capacity: 100, strict: true,", 1))
		}
		time.Sleep(time.Minute)
		for i, o := range nodes {
			expect(o, scanner, "GET /", 429)
			for _, status := range []int{200, 200, 429} {
				expect(o, fmt.Sprint("198.51.100.", i), "GET /wp-login.php", status)
				time.Sleep(time.Second)
			}
		}
	})
}

func TestAShadowBanShowsWhoButDeniesNobody(t *testing.T) {
	alone(t, strings.Replace(trap, "capacity: 2,", "capacity: 2, shadow: true, lockout: 1h,", 1), func(o *harness.Operator) {
		for range 4 {
			expect(o, scanner, "GET /wp-login.php", 200)
		}
		o.Want("GET /v1/denials", `"limit":"trap","key":"`+scanner+`".*"shadow":true.*"count":2`)
		wantMetric(o, `counted_total{bucket="trap"} 2`)
	})
}

func TestObserveNamesARequestAsATakeDoes(t *testing.T) {
	const yaml = `
groups: {site: [missing, guesses]}
limits:
  - {name: missing, key: user, capacity: 9, window: day, count_when: {status: 404}}
  - {name: guesses, key: user, capacity: 9, window: day, count_when: {path: /login, status: 4xx}}
`
	alone(t, yaml, func(o *harness.Operator) {
		described := func(route, description string) string {
			w := send(o, route, "", "", "X-RateLimit-Request", description)
			return fmt.Sprint(w.Code, " ", map[string][]string(w.Header())["X-RateLimit-Needs"], w.Body)
		}
		for _, test := range []struct{ route, description, want string }{
			{"/v1/take/site/ann", "keys=auto", "428 [header.x-user-id, path]"},
			{"/v1/take/site/ann", "path=%2F", `"observe":["404"],`},
			{"/v1/take/site/ann", "path=%2Flogin", `"observe":["4xx","404"],`},
			{"/v1/observe/site/ann?status=404", "path=%2Flogin", `"counted":2`},
			{"/v1/observe/site?status=401&user=ann", "path=%2Flogin", `"counted":1`},
			{"/v1/observe/site/192.0.2.1?status=401", "keys=auto&path=%2Flogin&header.x-user-id=ann", `"counted":1`},
			{"/v1/observe/site/192.0.2.1?status=401", "keys=auto&path=%2Flogin&header.x-user-id=", `"counted":0`},
		} {
			if got := described(test.route, test.description); !strings.Contains(got, test.want) {
				t.Errorf("%s with %s: %s, want %s", test.route, test.description, got, test.want)
			}
		}
		const good = `{"status":404,"request":"path=%2F&header.x-user-id=ann"}`
		for request, want := range map[string]string{
			"site/ann?status=404":      `^200 .*"counted":1`,
			"site?status=404&user=ann": `^200 .*"counted":1`,
			"site?status=404&usr=ann":  "^400 ",
			"site/ann?status=4xx":      "^400 .*from 100 to 599",
			"site/ann":                 "^400 ",
			"site":                     "^400 ",
			"sight/ann?status=404":     "^404 ",
			`sight {"responses":[]}`:   "^404 ",
			`site {"responses":[` + good + "," + good + "]}":                     `^200 .*"counted":2`,
			`site {"responses":[` + good + `,{"status":404,"request":"%zz"}]}`:   `^400 .*responses\[1\]`,
			`site {"responses":[` + strings.Repeat(good+",", 1000) + good + "]}": "^400 .*more than 1000",
		} {
			o.Want("POST /v1/observe/"+request, want)
		}
		o.ExpectLevel("at the end", "missing", "ann", 4, 0)
		o.ExpectLevel("at the end", "guesses", "ann", 6, 0)
	})
}

func TestAChargeCausesNoDebt(t *testing.T) {
	alone(t, `limits: [{name: trap, key: ip, capacity: 2, refill_rate: 1, count_when: {path: /trap}}]`, func(o *harness.Operator) {
		o.Want("POST /v1/charge/trap/"+scanner+"?cost=9", `"used":2,"remaining":0,"debt":0,`)
	})
}

func TestARetriedChargeLiftsNoBan(t *testing.T) {
	harness.Story(t, 3, trap, func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(10 * time.Second)
		for _, o := range nodes[:2] { // neither knows of the other attempt
			o.OK("POST /v1/charge/trap/"+scanner+"?cost=1000&idempotency_key=a", "POST /v1/charge/trap/"+visitor+"?cost=1&idempotency_key=b")
		}
		time.Sleep(time.Minute)
		for _, o := range nodes {
			o.Want("GET /v1/buckets/trap/"+scanner, `"used":2,`)
			o.Want("GET /v1/buckets/trap/"+visitor, `"used":1,`)
		}
	})
}

func TestAnOlderReservationCausesNoDebt(t *testing.T) {
	const yaml = `limits: [{name: trap, key: ip, capacity: 5, window: day}]`
	alone(t, yaml, func(o *harness.Operator) {
		_, id, _ := strings.Cut(o.Want("POST /v1/reserve/trap/"+scanner+"?cost=2", "^200 "), `"id":"`)
		id, _, _ = strings.Cut(id, `"`)
		o.Reload(2, strings.Replace(yaml, "day", "day, count_when: {status: 404}", 1))
		harness.RestartAfter(0, o.Machine)
		o.OK("POST /v1/settle/" + id + "?used=25")
		o.Want("GET /v1/buckets/trap/"+scanner, `"used":5,`)
	})
}
