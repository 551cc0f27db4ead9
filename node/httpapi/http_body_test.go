package httpapi_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// slow returns a config whose buckets refill too slowly to affect a test.
func slow(t *testing.T) config.Config {
	c := fixture.Config(t)
	for i := range c.Limits {
		c.Limits[i].Rate = fixture.MustRate(t, "1/d")
	}
	return c
}

// Parameters in a body have the same effect as in the query. A known parameter is either applied or
// rejected, and never silently dropped.
func TestABodyCountsAsTheQueryDoes(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	for i, c := range []struct{ call, body, want string }{
		{"take/per-user/ann", `{"cost":50}`, `"key":"ann","cost":50,"remaining":50,`},
		{"take/per-user/bob", `cost=50`, `"key":"bob","cost":50,`},
		{"take/per-user/cid", "\ufeff {\"cost\": \"50\"}\r\n", `"key":"cid","cost":50,`},
		{"take/per-user/dan", `{"cost":5e1}`, `"cost":50,`},
		{"take/per-user/eve", `{"cost":50.0}`, `"cost":50,`},
		{"take/per-user/fay", `[]`, `"cost":1,`},
		{"take/per-user/ann", `{"cost":null}`, `cost must not be null`},
		{"take/per-user/fay", `{}`, `"cost":1,`},
		{"take/per-user/fay", "\n", `"cost":1,`},
		{"take/per-user", `{"X-User-ID":"gus","Cost":3}`, `"key":"gus","cost":3,`},
		{"take/per-user?cost=3", `x-user-id=hal`, `"key":"hal","cost":3,`},
		{"reserve/per-user/ian", `{"cost":50,"ttl":"5m"}`, `"cost":50,`},
		{"charge/per-user/ann", `{"cost":150}`, `"cost":150,"used":200,"remaining":0,"debt":100,"capacity":100,`},
		{"credit/per-user/ann", `{"tokens":150}`, `"tokens":150,"remaining":50,`},
		{"take/per-user/ann", `{"cost":1.5}`, `cost must be an integer`},
		{"charge/per-user/ann", `{"cots":5}`, `cots: unknown parameter (accepted: cost); did you mean cost?`},
		{"charge/per-user/ann?cost=5", `{"cost":50}`, `cost appears twice; specify it once`},
		{"take/per-user/ann", `{"cost":5,"cost":50}`, `cost appears twice`},
		{"take/per-user/ann", `{"cost":{"input":5}}`, `cost must be a string or a number`},
		{"take/per-user/ann", `{"cost":5`, `expected a form such as cost=1, or JSON such as {\"cost\": 1}`},
		{"take/per-user/ann", `{"cost":5} {"cost":5}`, `invalid JSON`},
		{"take/per-user/ann", "\xff\xfe{\x00}\x00", `not valid UTF-8`},
		{"take/per-user/ann", `{"amount":500}`, `amount: unknown parameter (accepted: cost)`},
		{"take/per-user/ann", `{"idempotencyKey":"a"}`, `idempotencyKey: unknown parameter`},
		{"take/per-user/ann?cost=5", `{"cost":50}`, `cost appears twice`},
		{"take/per-user/ann?cost=5", `{"idempotency_key":"a"`, `invalid JSON`},
		{"reserve/per-user/ann", `amount=500`, `amount: unknown parameter`},
		{"credit/per-user/ann", `{"tokens":5,"id":"a"}`, `id: unknown parameter`},
		{"charge/per-user/ann", `five`, `five: unknown parameter (accepted: cost)`},
		{"take/per-user?X-User-ID=ann&tokens=5", ``, `tokens: unknown parameter (accepted: X-User-ID, cost)`},
	} {
		if a := n.Call(t, "POST", "/v1/"+c.call, c.body); !strings.Contains(a.Text, c.want) {
			t.Errorf("%d: %s %q: %s\nwant %s", i, c.call, c.body, a.Text, c.want)
		}
	}
	id := strings.Split(n.Call(t, "POST", "/v1/reserve/per-user/joe?cost=10", "").Text, `"`)[3]
	if a := n.Call(t, "POST", "/v1/settle/"+id, `{"used":7}`); !strings.Contains(a.Text, `"used":7,`) {
		t.Error(a.Text)
	}
}

// A check ignores its body, which comes from the proxy's client.
func TestTheBodyOfACheckIsNotLookedAt(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	if a := n.Call(t, "POST", "/v1/check/per-user", `{"cost":50}`, "X-User-ID", "ann"); a.Header.Get("RateLimit") != `"per-user";a=99;w=0;r=99;t=0` {
		t.Errorf("%v", a.Header)
	}
}

// A bucket reports reserved tokens separately, so that estimates are not mistaken for spending.
func TestABucketShowsWhatIsReserved(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	n.Call(t, "POST", "/v1/take/per-user/ann?cost=10", "")
	id := strings.Split(n.Call(t, "POST", "/v1/reserve/per-user/ann?cost=80", "").Text, `"`)[3]
	if a := n.Call(t, "GET", "/v1/buckets/per-user/ann", ""); !strings.Contains(a.Text, `"reserved":80,`) {
		t.Error(a.Text)
	}
	n.Call(t, "POST", "/v1/settle/"+id+"?used=30", "")
	if a := n.Call(t, "GET", "/v1/buckets/per-user/ann", ""); !strings.Contains(a.Text, `"reserved":0,`) {
		t.Error(a.Text)
	}
}

// An API key maps to the same bucket in a path, as a named parameter, in a batch and in a check. No
// response reveals the key.
func TestAnAPIKeyHasOneBucket(t *testing.T) {
	conf := slow(t)
	n := harness.StartNode(t, conf)
	const key = "0f2c10bf3d128c719c6bfa4ecbae94b7" // the hash of sk-1
	for _, c := range []struct{ call, body string }{
		{"POST /v1/take/per-api-key/sk-1", ""},
		{"POST /v1/take/per-api-key/" + key, ""},
		{"POST /v1/take/per-api-key/Bearer%20sk-1", ""},
		{"POST /v1/take/per-api-key?authorization=Bearer%20sk-1", ""},
		{"POST /v1/take", `{"takes":[{"limit":"per-api-key","key":"sk-1"}]}`},
		{"POST /v1/take", `{"takes":[{"limit":"per-api-key","keys":{"Authorization":"sk-1"}}]}`},
		{"POST /v1/reserve/per-api-key/sk-1", ""},
		{"POST /v1/charge/per-api-key/sk-1", ""},
		{"GET /v1/buckets/per-api-key/sk-1", ""},
	} {
		method, path, _ := strings.Cut(c.call, " ")
		if a := n.Call(t, method, path, c.body); !strings.Contains(a.Text, `"key":"`+key+`"`) || strings.Contains(a.Text, "sk-1") {
			t.Errorf("%s %s: %s", c.call, c.body, a.Text)
		}
	}
	n.Call(t, "GET", "/v1/check/per-api-key", "", "Authorization", "Bearer sk-1")
	if b, err := n.Look("per-api-key", "sk-1"); err != nil || b.Used <= 8900 || b.Used > 9000 {
		t.Errorf("nine calls took %v, %v", b.Used.Tokens(), err)
	}
}

// PHP sends an array as a multipart form, and browsers do so for a FormData.
func TestAMultipartFormIsRead(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	const form = "--x\r\nContent-Disposition: form-data; name=\"cost\"\r\n\r\n50\r\n--x--\r\n"
	if a := n.Call(t, "POST", "/v1/take/per-user/ann", form, "Content-Type", "multipart/form-data; boundary=x"); !strings.Contains(a.Text, `"cost":50,`) {
		t.Error(a.Text)
	}
}

func TestASettlementReportsTheContentThatItIgnores(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	large := strings.Repeat("x", 70_000)
	cases := []struct{ query, body, amount, ignored string }{ // N is the name of the amount
		{"N=5", `{"request_id":"x"}`, "5", "request_id"},
		{"", `{"N":5,"meta":{"N":9},"tags":[1],"none":null,"a b\n":1}`, "5", "meta, tags, none, a+b%0A"},
		{"N=5", `plain text, 100% of it; really`, "5", "(body)"},
		{"N=5", "\xff\x00\x01", "5", "(body)"},
		{"N=5", `[{"N":9}]`, "5", "(body)"},
		{"", `{"prompt":"` + large + `","N":5}`, "5", "prompt"},
		{"", "{\"name\":\"Ren\xe9\",\"N\":5}", "5", "name"},
		{"", `request_id=x&N=5`, "5", "request_id"},
		{"N=5", `{"N":9}`, "5", "N"},
		{"N=5", `{"N":"many"}`, "5", "N"},
		{"N=5", `{"N":9`, "5", "(body)"},
		{"N=5", `{"ttl":30}`, "5", "ttl"},
		{"N=5", `{"ttl":"5h"}`, "5", "ttl"},
		{"N=5", ``, "5", ""},
		{"", `{"N":5`, "400", ""},
		{"", `{"N":"many"}`, "400", ""},
		{"", `{"N":null,"request_id":"x"}`, "400", ""},
		{"", `N=5;a=b`, "400", ""},
		{"N=5", strings.Repeat(large, 15), "413", ""},
	}
	reported, named := 0, strings.NewReplacer("N", "used").Replace
	for i, c := range cases {
		id := fixture.IDOf(n.Call(t, "POST", fmt.Sprint("/v1/reserve/per-user/", i, "?cost=50"), "").Text)
		a := n.Call(t, "POST", "/v1/settle/"+id+"?"+named(c.query), named(c.body))
		got := strconv.Itoa(a.StatusCode)
		if m := regexp.MustCompile(`"used":(\d+)`).FindStringSubmatch(a.Text); m != nil && a.StatusCode == 200 {
			got = m[1]
		}
		if ignored := a.Header.Get(api.HeaderIgnored); got != c.amount || ignored != named(c.ignored) {
			t.Errorf("%s %.40q: %s, ignored %q; want %s, %q", c.query, c.body, got, ignored, c.amount, c.ignored)
		}
		if c.ignored != "" {
			reported++
		}
	}
	n.Scrape(t, fmt.Sprintf(`http_ignored_parameters_total{operation="settle"} %d`, reported))
	id := fixture.IDOf(n.Call(t, "POST", "/v1/reserve/per-user/joe?cost=10", "").Text)
	if a := n.Call(t, "POST", "/v1/settle/"+id+"?used=7&trace=1&trace=2&x=%zz", ""); a.StatusCode != 200 || a.Header.Get(api.HeaderIgnored) != "trace, x" {
		t.Errorf("%s, ignored %q", a.Text, a.Header.Get(api.HeaderIgnored))
	}
}

func TestABatchReportsAnIdempotencyKeyAsIgnored(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	for query, want := range map[string]string{"": "", "?idempotency_key=a": "idempotency_key"} {
		a := n.Call(t, "POST", "/v1/take"+query, `{"takes":[{"limit":"per-user","key":"ann"}]}`)
		if got := a.Header.Get(api.HeaderIgnored); a.StatusCode != 200 || got != want {
			t.Errorf("%q: status %d, ignored %q; want 200, %q", query, a.StatusCode, got, want)
		}
	}
}
