package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/middleware"
)

// The tests with real nodes are in node/internal/tests/frontends.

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
