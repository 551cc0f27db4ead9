package client_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

// undecided is a fake node that waits three seconds for a coordinator, and then responds that the
// request is undecided.
func undecided(r *http.Request) (*http.Response, error) {
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-time.After(3 * time.Second):
	}
	resp := answer(429, `{"allowed":false,"limit":"uploads","key":"alice","cost":1,"retry_after_ms":1000,"reason":"undecided"}`)
	resp.Header.Set(api.HeaderReason, "undecided")
	resp.Header.Set(api.HeaderRetryAfter, "1")
	return resp, nil
}

func TestUndecidedIsADenialAndNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := client.Config{Addr: "http://node", OnFailure: client.FailOpen, Timeout: 4 * time.Second, Transport: fakeNode(undecided)}
		ask, served := guard(t, cfg)
		for range 10 { // enough to open the breaker, if they were failures
			w := ask(nil)
			saysUndecided := field(w, api.HeaderReason) == "undecided" && strings.Contains(w.Body.String(), `"reason":"undecided"`)
			if w.Code != 429 || *served > 0 || !saysUndecided || field(w, "Retry-After") != "1" {
				t.Fatalf("%d %v %s", w.Code, w.Header(), w.Body)
			}
		}
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if res, err := c.Take(t.Context(), "uploads", "alice", 1); err != nil || res.Allowed || res.Reason != api.ReasonUndecided {
			t.Errorf("Take: %+v, %v", res, err)
		}

		cfg.OnFailure, cfg.Timeout = client.FailClosed, time.Second
		if ask, served = guard(t, cfg); ask(nil).Code != 503 || *served > 0 {
			t.Error("FailClosed did not reject a request that timed out")
		}
	})
}
