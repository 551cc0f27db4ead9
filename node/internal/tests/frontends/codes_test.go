package frontends

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestTheCodeNamesAnUnknownLimit(t *testing.T) {
	f := startFrontEnds(t, "keys: {user: {header: X-User}}\nlimits: [{name: api, key: user, capacity: 9, refill_rate: 1}]")
	for _, call := range []string{
		"POST /v1/take/typo/ann", "POST /v1/take/typo?user=ann", "GET /v1/check/typo", "POST /v1/reserve/typo/ann",
		"POST /v1/charge/typo/ann?cost=1", "POST /v1/credit/typo/ann?cost=1", "POST /v1/refund/typo/ann", "POST /v1/reset/typo/ann",
		"POST /v1/observe/typo/ann?status=404", "POST /v1/wait/take/typo/ann", "POST /v1/wait/reserve/typo/ann",
		"POST /v1/wait/pause/typo/ann", "POST /v1/wait/report/typo/ann", "GET /v1/bans?limit=typo",
		"GET /v1/buckets/typo/ann", "GET /v1/denials?limit=typo",
		"GET /-/usage?limit=typo", "POST /v1/topup/typo/ann?tokens=1",
		`POST /v1/ratings/pasta {"vote":1,"rater":"ann"}`,
		`POST /v1/take {"takes":[{"limit":"api","key":"ann"},{"limit":"typo","key":"ann"}]}`,
		`POST /v1/take {"atomic":true,"takes":[{"limit":"typo","key":"ann"}]}`,
		`PUT /-/plans/user=ann {"overrides":{"typo":{"capacity":1}}}`,
	} {
		parts := strings.Split(call+" ", " ")
		a := fixture.Call(t, parts[0], "http://"+f.HTTPAddr+parts[1], parts[2],
			"Authorization", fixture.OperatorBearer(t, &f.Config), "X-RateLimit-Wait", "1s", "X-RateLimit-Remaining", "1")
		if !strings.Contains(a.Text, `"code":"unknown_limit"`) {
			t.Errorf("%s: %s", call, a.Text)
		}
	}
	if used := f.used("api/ann"); used != 0 {
		t.Errorf("the code promises that nothing has changed, but the usage is %v", used)
	}
}
