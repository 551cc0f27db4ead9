package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/middleware"
)

// The tests with current nodes are in node/internal/tests/frontends.

func TestOlderNodesServeFreeRequestsAndPreflights(t *testing.T) {
	taken := ""
	c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
		switch {
		case r.FormValue("cost") == "0":
			return answer(400, `{"detail":"cost must be an integer from 1 to 1000000000000"}`), nil
		case r.URL.Path == "/v1/take/configured":
			return answer(422, `{"detail":"the header X-User is missing"}`), nil
		case r.URL.Path == "/v1/take/keyless":
			return answer(400, `{"detail":"the key user is missing (keyless is keyed by user)"}`), nil
		}
		taken += r.URL.RawQuery
		return answer(200, yes), nil
	})
	free := func(*http.Request) int64 { return 0 }
	r := httptest.NewRequest("OPTIONS", "/", nil)
	r.Header = http.Header{"Origin": {"https://a.example"}, "Access-Control-Request-Method": {"GET"}}
	for limit, cfg := range map[string]middleware.Config{
		"free":       {CostFunc: free},
		"amounts":    {CostFunc: free, Amounts: func(*http.Request) map[string]int64 { return map[string]int64{"tokens": 5} }},
		"configured": {SkipPreflight: true, ConfiguredKeys: true},
		"keyless":    {SkipPreflight: true, Key: userOf},
	} {
		if d := c.DecideRequest(r, limit, cfg); !d.Allowed || d.Err != nil {
			t.Errorf("%s: %+v", limit, d)
		}
	}
	if taken != "cost=1&tokens=5" {
		t.Errorf("took %q", taken)
	}
}

func TestDecideRequestRemembersWhichLimitsNeedAKey(t *testing.T) {
	calls := ""
	c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
		resp, kind := answer(200, yes), "plain "
		if r.PostFormValue("idempotency_key") != "" {
			kind = "keyed "
		} else if r.URL.Path == "/v1/take/chain" {
			resp, kind = answer(428, `{"detail":"more"}`), "428 "
			resp.Header.Set("X-RateLimit-Needs", "idempotency_key")
		}
		calls += kind
		return resp, nil
	})
	for _, limit := range []string{"chain", "uploads", "chain"} {
		c.DecideRequest(httptest.NewRequest("GET", "/", nil), limit, middleware.Config{ConfiguredKeys: true})
	}
	if calls != "428 keyed plain keyed " {
		t.Error(calls)
	}
}
