package client_test

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

func TestALongerTimeoutIsRememberedForOneLimitAndOneMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var announced []string
		c, err := client.New(client.Config{Nodes: []string{"http://edge"}, OnFailure: client.FailOpen, Transport: fakeNode(func(r *http.Request) (*http.Response, error) {
			timeout := r.Header.Get(api.HeaderTimeout)
			announced = append(announced, timeout)
			if r.URL.Path != "/v1/take/strict/ann" || timeout == "40000" {
				return answer(http.StatusOK, yes), nil
			}
			resp := answer(http.StatusPreconditionRequired, `{"detail":"wait longer"}`)
			resp.Header.Set(api.HeaderTimeout, "40000")
			return resp, nil
		})})
		if err != nil {
			t.Fatal(err)
		}
		for _, limit := range []string{"strict", "strict", "other", "strict"} {
			if d, err := c.Decide(t.Context(), client.Request{Limit: limit, Key: "ann"}); err != nil || d.Degraded {
				t.Fatal(d, err)
			}
			time.Sleep(25 * time.Second)
		}
		if want := []string{"10000", "40000", "40000", "10000", "10000", "40000"}; !slices.Equal(announced, want) {
			t.Errorf("the timeouts were %v, want %v", announced, want)
		}
	})
}
