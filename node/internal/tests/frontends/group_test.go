package frontends

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// groups is a config such as a chat service might have. Its limits refill too slowly for a test to notice.
const groups = `
keys:
  org:  {header: X-Org}
  user: {header: X-User-ID}
  token: {header: X-API-Key, hash: true}
limits:
  - {name: tokens, key: token, capacity: 9, refill_rate: 1/d}
  - {name: nets, key: ip, capacity: 9, refill_rate: 1/d}
  - {name: routes, key: {path: 1}, capacity: 9, refill_rate: 1/d}
  - {name: burst, key: [org, user], capacity: 3, refill_rate: 1/d}
  - {name: daily, key: user, capacity: 10, window: day, warn_at: 10%}
  - {name: team, key: org, capacity: 100, refill_rate: 1/d}
  - {name: all, key: global, capacity: 100, refill_rate: 1/d}
  - {name: trial, key: user, capacity: 1, refill_rate: 1/d, shadow: true}
  - {name: gpu, key: user, capacity: 1, in_flight: true}
groups:
  api:  [daily, all, trial]
  chat: [burst, daily, team]
  gpus: [daily, gpu]
  new:  [trial]
envoy:
  domains:
    edge:
      - {match: [{key: user}, {key: org}], limit: chat}
      - {match: [{key: remote_address}], limit: all}
`

func groupNode(t *testing.T) harness.Running {
	c := fixture.Config(t)
	file, _, err := config.Parse("", []byte(groups))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits, c.Envoy = file.Limits, file.Envoy
	return harness.StartNode(t, c)
}

// The HTTP API accepts a group wherever it accepts a limit. After each call, the test checks the usage of all buckets.
func TestAGroupIsAskedAsALimitIs(t *testing.T) {
	n := groupNode(t)
	ann := []string{"X-Org", "acme", "X-User-ID", "ann"}
	for _, c := range []struct {
		method, path string
		headers      []string
		status       int
		says         string // a regular expression for the headers and the body
		used         string // ann's usage of the limits daily, all and team
	}{
		{"POST", "/v1/take/api/ann", nil, 200, `"limit":"daily","key":"ann","cost":1,"remaining":9,.*"limits":\[\{"limit":"all","key":"global",[^[]*"limit":"daily","key":"ann",[^[]*"window":"day","resets_at":"20\d\d-\d\d-\d\dT00:00:00Z"\}\]`, "1 1 0"},
		{"POST", "/v1/take/chat?org=acme&user=ann", nil, 200, `"limit":"burst","key":"acme\|ann".*"warning":\["daily"\]`, "2 1 1"},
		{"GET", "/v1/check/chat", ann, 200, `X-Ratelimit-Warning: daily`, "3 1 2"},
		{"POST", "/v1/take/chat?org=acme&user=ann&cost=2", nil, 429, `Ratelimit: "burst";a=1;w=8\d+;r=1;t=8\d+\r\nRatelimit-Policy: "burst";q=3;w=259200, "daily";q=10;w=86400, "team";q=100;w=8640000`, "3 1 2"},
		{"GET", "/v1/check/chat?cost=4", ann, 429, `^[^R]*Ratelimit: [^R]*Ratelimit-Policy: [^R]*X-Ratelimit-Reason: exceeds_capacity\s*$`, "3 1 2"},
		{"POST", "/v1/credit/chat?org=acme&user=ann&tokens=2", nil, 200, `\{"limit":"burst","key":"acme\|ann","tokens":2,[^[]*,"limits":\[\{"limit":"burst","key":"acme\|ann","tokens":2,"remaining":3,[^{]*\{"limit":"daily",[^{]*\{"limit":"team","key":"acme","tokens":2,`, "1 1 0"},
		{"POST", "/v1/charge/gpus?user=ann&cost=3", nil, 200, `^[^R]*Ratelimit: [^{]*\{"limit":"daily","key":"ann","cost":3,"used":4,[^[]*\}\n$`, "4 1 0"},
		{"POST", "/v1/credit/gpus?user=ann&tokens=3", nil, 200, `"tokens":3,[^[]*\}\n$`, "1 1 0"},
		{"POST", "/v1/charge/gpu?user=ann", nil, 400, `gpu is a concurrency limit`, "1 1 0"},
		{"POST", "/v1/credit/daily/bob", nil, 200, `"refill_rate":0,"window":"day","resets_at":`, "1 1 0"},
		{"GET", "/v1/buckets/api/ann", nil, 200, `\{"limits":\[\{"limit":"all",.*"used":1,.*\{"limit":"daily",[^t]*"tokens":9,"used":1,`, "1 1 0"},
		{"GET", "/v1/buckets/new/ann", nil, 200, `^[^R]*\{"limits":\[\]\}`, "1 1 0"},
		{"POST", "/v1/take/all/ann", nil, 200, `"key":"global"`, "1 2 0"},
		{"POST", "/v1/credit/all/ann", nil, 200, `"key":"global"`, "1 1 0"},
		{"POST", "/v1/take/tokens?token=s3cret", nil, 200, `"key":"1ec1c26b50d5d3c58d9583181af80766"`, "1 1 0"},
		{"GET", "/v1/check/tokens", []string{"X-API-Key", "s3cret"}, 200, `r=7;`, "1 1 0"},
		{"POST", "/v1/take/nets?ip=2001:db8::1", nil, 200, `"key":"2001:db8::/64"`, "1 1 0"},
		{"POST", "/v1/take/nets?ip=2001:db8::2", nil, 200, `"remaining":7`, "1 1 0"},
		{"POST", "/v1/take/routes?path=/v1/users%3Fx=1", nil, 200, `"key":"/v1"`, "1 1 0"},
		{"POST", "/v1/take/nets/2001:db8::3", nil, 200, `"key":"2001:db8::/64","cost":1,"remaining":6`, "1 1 0"},
		{"POST", "/v1/take/nets?ip=nowhere", nil, 400, `invalid IP address \\"nowhere\\"`, "1 1 0"},
		{"POST", "/v1/take/trial/ann?cost=7", nil, 200, `"allowed":true,"limit":"trial"`, "1 1 0"},
		{"POST", "/v1/take/chat/ann", nil, 400, `chat is keyed by org, user; write /v1/take/chat\?org=…&user=…`, "1 1 0"},
		{"POST", "/v1/take/burst/ann", nil, 400, `burst is keyed by org, user; write /v1/take/burst\?org=…&user=…`, "1 1 0"},
		{"GET", "/v1/buckets/burst/acme%7Cann", nil, 200, `"key":"acme\|ann"`, "1 1 0"},
		{"POST", "/v1/take/chat?org=acme", nil, 400, `the key user is missing`, "1 1 0"},
		{"POST", "/v1/take/chat?org=acme&usr=ann", nil, 400, `usr: unknown parameter \(accepted: org, user, cost, idempotency_key\); did you mean user\?`, "1 1 0"},
		{"POST", "/v1/take/chat?org=acme&user=ann&user=bob", nil, 400, `user appears twice`, "1 1 0"},
		{"POST", "/v1/take/chat?org=acme&user=ann&cost=4", nil, 400, `more than the capacity of \\"burst\\"`, "1 1 0"},
		{"POST", "/v1/take/chat", nil, 400, `chat is keyed by org, user`, "1 1 0"},
		{"POST", "/v1/take/gpus/ann", nil, 400, `gpu is a concurrency limit; acquire it with /v1/reserve`, "1 1 0"},
		{"POST", "/v1/take/gpu/ann", nil, 400, `gpu is a concurrency limit; acquire it with /v1/reserve`, "1 1 0"},
		{"GET", "/v1/check/gpus", ann, 400, `gpu is a concurrency limit; acquire it with /v1/reserve`, "1 1 0"},
		{"POST", "/v1/reserve/api/ann", nil, 400, `has nothing to settle; .* reserve one of: all, daily`, "1 1 0"},
		{"POST", "/v1/take/nope/ann", nil, 404, `unknown limit`, "1 1 0"},
	} {
		a := n.Call(t, c.method, c.path, "", c.headers...)
		var wire strings.Builder
		a.Header.Write(&wire)
		if text := wire.String() + a.Text; a.StatusCode != c.status || !regexp.MustCompile("(?s)"+c.says).MatchString(text) {
			t.Errorf("%s %s: %s\n%s", c.method, c.path, a.Status, text)
		}
		var used []string
		for _, b := range [][2]string{{"daily", "ann"}, {"all", "global"}, {"team", "acme"}} {
			look, err := n.Look(b[0], b[1])
			if err != nil {
				t.Fatal(err)
			}
			used = append(used, fmt.Sprint((look.Limit.Capacity - look.Level + crdt.Token/2).Whole()))
		}
		if got := strings.Join(used, " "); got != c.used {
			t.Errorf("%s %s: %s is used, want %s", c.method, c.path, got, c.used)
		}
	}
}

// A group finds its keys among Envoy's descriptor entries by name, whatever their order.
func TestEnvoyAsksAGroup(t *testing.T) {
	n := groupNode(t)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Expect("OK: OK 2/3", a.Ask("edge", fixture.Descriptor("user", "ann", "org", "acme")))
	a.Expect("OK: OK 1/3 OK 99/100", a.Ask("edge", fixture.Descriptor("user", "ann", "org", "acme"), fixture.Descriptor("remote_address", "::1")))
	a.Expect("OVER_LIMIT: OVER_LIMIT 1/3 OK 99/100", a.Ask("edge", fixture.Hits(2, fixture.Descriptor("user", "ann", "org", "acme")), fixture.Descriptor("remote_address", "::1")))
	if b, err := n.Look("burst", "acme|ann"); err != nil || b.Level.Whole() != 1 {
		t.Errorf("%+v, %v", b, err)
	}
}

// A reservation that a limit in shadow mode would have denied takes no tokens, so its settlement refunds none.
func TestAReservationInShadowMode(t *testing.T) {
	n := groupNode(t)
	n.Call(t, "POST", "/v1/take/trial/ann", "")
	r := n.Call(t, "POST", "/v1/reserve/trial/ann", "")
	id := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(r.Text)
	if id == nil {
		t.Fatal(r.Text)
	}
	n.Call(t, "POST", "/v1/settle/"+id[1]+"?used=0", "")
	if b, err := n.Look("trial", "ann"); err != nil || b.Level.Whole() != 0 {
		t.Errorf("%d left, %v; want 0", b.Level, err)
	}
}

// A take in a batch can pass several keys by name, like a single take.
func TestABatchNamesKeys(t *testing.T) {
	n := groupNode(t)
	for batch, says := range map[string]string{
		`{"limit":"chat","keys":{"org":"acme","user":"ann"}},{"limit":"all","key":"x","cost":2}`: `"limit":"team","key":"acme","cost":1`,
		`{"limit":"chat","keys":{"org":"acme","usr":"ann"}}`:                                     `takes[0]: usr: unknown parameter (accepted: org, user, cost); did you mean user?`,
		`{"limit":"chat","keys":{"org":"acme","user":"ann"},"cost":-1}`:                          `cost must be an integer`,
		`{"limit":"daily","key":"ann","keys":{"user":"ann"}}`:                                    `mutually exclusive`,
		`{"limit":"daily"}`: `the key is missing`,
	} {
		if a := n.Call(t, "POST", "/v1/take", `{"atomic":true,"takes":[`+batch+`]}`); !strings.Contains(a.Text, says) {
			t.Errorf("%s\n%s\nwant %s", batch, a.Text, says)
		}
	}
}

// A batch needs memory for each limit in it, and an atomic batch locks all of them at once. So each limit of a group counts toward the batch size.
func TestABatchOfGroupsIsBounded(t *testing.T) {
	n := groupNode(t)
	for _, atomic := range []bool{false, true} {
		for takes, status := range map[int]int{300: 429, 400: 400} { // each take covers three limits
			list := strings.Repeat(`,{"limit":"api","key":"ann"}`, takes)
			a := n.Call(t, "POST", "/v1/take", fmt.Sprintf(`{"atomic":%v,"takes":[%s]}`, atomic, list[1:]))
			if a.StatusCode != status {
				t.Errorf("%d takes, atomic %v: %s, want %d", takes, atomic, a.Status, status)
			}
		}
	}
}
