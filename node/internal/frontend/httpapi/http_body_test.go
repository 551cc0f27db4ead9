package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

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
		{"charge/per-user/ann", `{"cots":5}`, `cots: unknown parameter (accepted: cost, idempotency_key); did you mean cost?`},
		{"charge/per-user/ann?cost=5", `{"cost":50}`, `cost appears twice; specify it once`},
		{"take/per-user/ann", `{"cost":5,"cost":50}`, `cost appears twice`},
		{"take/per-user/ann", `{"cost":{"input":5}}`, `cost must be a string or a number`},
		{"take/per-user/ann", `{"cost":5`, `expected a form such as cost=1, or JSON such as {\"cost\": 1}`},
		{"take/per-user/ann", `{"cost":5} {"cost":5}`, `invalid JSON`},
		{"take/per-user/ann", "\xff\xfe{\x00}\x00", `not valid UTF-8`},
		{"take/per-user/ann", `{"amount":500}`, `amount: unknown parameter (accepted: cost, idempotency_key)`},
		{"take/per-user/ann", `{"idempotencyKey":"a"}`, `idempotencyKey: unknown parameter`},
		{"take/per-user/ann?cost=5", `{"cost":50}`, `cost appears twice`},
		{"take/per-user/ann?cost=5", `{"idempotency_key":"a"`, `invalid JSON`},
		{"reserve/per-user/ann", `amount=500`, `amount: unknown parameter`},
		{"credit/per-user/ann", `{"tokens":5,"id":"a"}`, `id: unknown parameter`},
		{"charge/per-user/ann", `five`, `five: unknown parameter (accepted: cost, idempotency_key)`},
		{"take/per-user?X-User-ID=ann&tokens=5", ``, `tokens: unknown parameter (accepted: X-User-ID, cost, idempotency_key)`},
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

// No call that changes something ignores a parameter. The error names it, whatever its value.
func TestAnUnknownParameterIsRejectedByItsName(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	id := fixture.IDOf(n.Call(t, "POST", "/v1/reserve/per-user/ann?cost=50", "").Text)
	operator := []string{"Authorization", fixture.OperatorBearer(t, &n.Config)}
	for _, call := range []string{
		"POST /v1/take/per-user/ann?", "POST /v1/reserve/per-user/ann?", "POST /v1/charge/per-user/ann?", "POST /v1/credit/per-user/ann?",
		"POST /v1/refund/per-user/ann?", "POST /v1/reset/per-user/ann?", "GET /v1/buckets/per-user/ann?",
		"POST /v1/settle/" + id + "?used=5&", "POST /v1/renew/" + id + "?used=5&",
		"PUT /-/plans/org=acme?", "DELETE /-/plans/org=acme?", "POST /-/erase/org=acme?", "GET /-/plans?",
		"GET /v1/ratings?", "DELETE /v1/ratings/tea?", "DELETE /v1/ratings?prefix=t&", "DELETE /-/votes/ann?", "GET /v1/top?",
		"POST /-/reload?", "POST /-/forget/edge-9?", "POST /-/refill?paused=true&", "POST /-/snapshot?",
	} {
		method, path, _ := strings.Cut(call, " ")
		for _, c := range []struct{ query, body string }{
			{"extra=1", ""}, {"", "extra=1"}, {"", `{"extra":1}`}, {"", `{"extra":null}`}, {"", `{"extra":{"a":1}}`},
		} {
			if a := n.Call(t, method, path+c.query, c.body, operator...); a.StatusCode != 400 || !strings.Contains(a.Text, `"extra: `) {
				t.Errorf("%s%s %s: %s", call, c.query, c.body, a.Text)
			}
		}
	}
	const batch = `{"takes":[{"limit":"per-user","key":"ann"%s}]}`
	for _, c := range []struct{ path, body, want string }{
		{"/v1/take", fmt.Sprintf(batch, `,"extra":null`), "extra: unknown parameter (accepted: cost)"},
		{"/v1/take", fmt.Sprintf(batch, `,"extra":{}`), "extra: unknown parameter (accepted: cost)"},
		{"/v1/take", fmt.Sprintf(batch, `,"cost":null`), "cost must not be null"},
		{"/v1/take?idempotency_key=a", fmt.Sprintf(batch, ""), "does not accept a query"},
		{"/v1/take/per-user/ann", `{"idempotency_key":null}`, "idempotency_key must not be null"},
		{"/v1/ratings/tea?rater=ann", `{"vote":1}`, "no query"},
		{"/-/failover?on=true&extra=1", "", "extra: unknown parameter (accepted: on)"},
		{"/-/reload?Force=true", "", "lower case"},
		{"/v1/settle/" + id + "?used=5", `{"used":9}`, "used appears twice"},
		{"/v1/settle/" + id + "?used=5", `{"used":9`, "invalid JSON"},
		{"/v1/settle/" + id, `{"used":null}`, "used must not be null"},
		{"/v1/settle/" + id, `{"used":5,"ttl":"1m"}`, "ttl: unknown parameter (accepted: used)"},
		{"/v1/renew/" + id, `{"used":5,"tll":"1m"}`, "(accepted: used, ttl); did you mean ttl?"},
	} {
		if a := n.Call(t, "POST", c.path, c.body); a.StatusCode != 400 || !strings.Contains(a.Text, c.want) {
			t.Errorf("%s %s: %s\nwant %s", c.path, c.body, a.Text, c.want)
		}
	}
	if a := n.Call(t, "GET", "/v1/buckets/per-user/ann", ""); !strings.Contains(a.Text, `"used":50,"reserved":50,`) {
		t.Errorf("a rejected call has changed the bucket: %s", a.Text)
	}
}

// A batch's memory is reused, so each case also checks that nothing is left of the one before.
func TestTheTakesOfABatchAreReadStrictly(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	for _, c := range []struct{ take, want string }{
		{`{"Limit":"per-user","KEY":"\u0061nn","Cost":"2"}`, `"key":"ann","cost":2,"remaining":98,`},
		{`{"limit":"per-user","key":7.0,"keys":null}`, `"key":"7","cost":1,`},
		{`{"keys":{"X-User-ID":8},"key":null,"limit":"per-user"}`, `"key":"8","cost":1,`},
		{`{"limit":"per-user"}`, `takes[1]: the key is missing`},
		{`{"limit":"per-user","key":"ann","keys":{}}`, `takes[1]: key and keys are mutually exclusive`},
		{`{"limit":"per-user","key":"ann","cost":1,"cost":2}`, `takes[1]: cost appears twice`},
		{`{"limit":"per-user","keys":{"X-User-ID":"a","x-user-id":"b"}}`, `takes[1]: x-user-id appears twice`},
		{`{"limit":"per-user","keys":{"X-User-ID":null}}`, `takes[1]: invalid JSON (null must be a string or a number)`},
		{`{"limit":"per-user","keys":["ann"]}`, `takes[1]: invalid JSON (keys must be an object)`},
		{`{"limit":"per-user","key":true}`, `takes[1]: invalid JSON (true must be a string or a number)`},
		{`{"limit":5,"key":"ann"}`, `takes[1]: invalid JSON (limit must be a string)`},
		{`[{}]`, `takes[1]: invalid JSON (a take must be an object)`},
		{`null`, `takes[1]: invalid JSON (a take must be an object)`},
		{`{"limit":"per-user","key":}`, `invalid JSON`},
		{`{"limit":"per-user","key":"ann"}`, `"key":"ann","cost":1,"remaining":97,`},
	} {
		if a := n.Call(t, "POST", "/v1/take", `{"takes":[{"limit":"per-user","key":"bob"},`+c.take+`]}`); !strings.Contains(a.Text, c.want) {
			t.Errorf("%s: %s\nwant %s", c.take, a.Text, c.want)
		}
	}
}
