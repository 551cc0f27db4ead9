package httpapi_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// One reservation before an LLM call and one settlement after it cover all limits of a group. The
// group's ID is based on that of its first reservation.
func TestAGroupIsReservedAndSettled(t *testing.T) {
	c := fixture.Config(t)
	file, _, err := config.Parse("", []byte(fixture.GatewayLimits))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits = file.Limits
	n := harness.StartNode(t, c)
	const reserve = "/v1/reserve/chat?org=acme&user=ann&model=m1&tokens=4000&usd_micros=9000"
	id := strings.Split(n.Call(t, "POST", reserve, "").Text, `"`)[3]
	alone := strings.TrimSuffix(id, ".chat")
	for i, c := range []struct {
		path   string
		status int
		says   string // a regular expression that the response must match
	}{
		{"/v1/settle/" + id + "?tokens=1152", 400, `usd_micros is missing; add usd_micros=N \(in JSON, a field of that name\), where N is the amount and can be 0`},
		{"/v1/settle/" + alone + "?tokens=1152", 404, `send the complete id returned by POST /v1/reserve`},
		{"/v1/settle/" + alone + ".chats?tokens=1152&usd_micros=1730", 404, `no such reservation`},
		{"/v1/renew/" + alone + "?tokens=1152", 404, `no such reservation`},
		{"/v1/settle/" + id + "?tokens=1152&usd_micros=1730", 200, `"applied":true,"again":false,"limits":\[\{"limit":"gpu","key":"m1","reserved":1,"used":0\},\{"limit":"money","key":"acme","reserved":9000,"used":1730\},\{"limit":"tokens",`},
		{"/v1/settle/" + id + "?tokens=1152&usd_micros=1730", 200, `"again":true`},
		{"/v1/settle/" + id + "?tokens=1152&usd_micros=1731", 409, `already settled with 1730 usd_micros`},
		{"/v1/reserve/chat?org=acme&user=ann&model=m1&tokens=4000&usd_micros=4999000", 429, `^{"allowed":false,"limit":"money",.*"limit":"gpu","key":"m1","cost":1,"remaining":4,`},
		{reserve, 200, `"limit":"gpu","key":"m1","cost":1,"remaining":3,"capacity":4`},
		{reserve, 200, ``},
		{reserve, 200, ``},
		{reserve, 200, `"remaining":0,"capacity":4`},
		{reserve, 429, `"limit":"gpu"`},
		{"/v1/take/money?org=acme", 400, `usd_micros is missing`},
		{"/v1/credit/money?org=acme&usd_micros=1&tokens=3", 400, `tokens: money counts usd_micros; omit tokens and send the amount as usd_micros`},
		{"/v1/credit/money/acme?usd_micros=1&tokens=3", 400, `tokens: money counts usd_micros; omit tokens and send the amount as usd_micros`},
		{"/v1/topup/money/acme?usd_micros=1&tokens=3", 400, `tokens: money counts usd_micros; omit tokens and send the amount as usd_micros`},
		{"/v1/credit/paid?org=acme&user=ann&tokens=3", 400, `tokens: paid counts usd_micros; omit tokens and send the amount as usd_micros`},
		{"/v1/credit/money/acme?tokens=0", 400, `tokens must be an integer from 1`},
		{"/v1/credit/money/acme?tokens=3", 200, `"limit":"money","key":"acme","tokens":3,`},
		{"/v1/charge/money/acme?usd_micros=3&cost=1", 200, `"cost":3,`},
		{"/v1/credit/tokens?org=acme&cots=1", 400, `cots: unknown parameter \(accepted: org, tokens, idempotency_key\); remove it`},
		{"/v1/credit/tokens/acme?cots=1", 400, `cots: unknown parameter \(accepted: tokens, idempotency_key\); remove it`},
		{"/v1/take/chat?org=acme&user=ann&model=m1&tokens=1&usd_micros=1", 400, `gpu is a concurrency limit; acquire it with /v1/reserve`},
	} {
		if a := n.Call(t, "POST", c.path, ""); a.StatusCode != c.status || !regexp.MustCompile(c.says).MatchString(a.Text) {
			t.Errorf("%d: %s: %d %s\nwant %d %s", i, c.path, a.StatusCode, a.Text, c.status, c.says)
		}
	}
	if a := n.Call(t, "GET", "/v1/buckets/money/acme", ""); !strings.Contains(a.Text, `"used":37730,"reserved":36000,`) {
		t.Error(a.Text)
	}
}
