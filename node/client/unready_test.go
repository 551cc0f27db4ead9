package client_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

const allowedUpload = `{"allowed":true,"limit":"uploads"}`

func notReady() *http.Response {
	resp := answer(503, `{"status":503,"code":"not_applied","detail":"this node is not ready; nothing was changed"}`)
	resp.Header.Set(api.HeaderNotReady, "1")
	return resp
}

func TestARefundGoesToTheUnreadyNodeThatHasItsTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refundedOn string
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			switch {
			case strings.HasPrefix(r.URL.Path, "/v1/refund/"):
				refundedOn += r.URL.Host
				return answer(204, ""), nil
			case r.URL.Host == "a" && strings.HasSuffix(r.URL.Path, "/bob"):
				return notReady(), nil
			}
			return answer(200, allowedUpload), nil
		})
		defer c.Close()
		requests := []client.Request{alice, {Limit: "uploads", Key: "bob"}}
		for _, r := range requests {
			if _, err := c.Decide(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range requests {
			if err := c.Refund(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		if refundedOn != "ab" {
			t.Errorf("refunded on %q, want a and then b", refundedOn)
		}
	})
}

func TestAnUnreadyNodeDecidesIfTheOtherURLIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Host == "b":
				return answer(404, "404 page not found"), nil
			case r.Header.Get(api.HeaderRequireReady) != "":
				return notReady(), nil
			}
			return answer(200, allowedUpload), nil
		})
		defer c.Close()
		if d, err := c.Decide(t.Context(), alice); err != nil || !d.Allowed || d.Degraded {
			t.Errorf("%+v, %v", d, err)
		}
	})
}
