package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

// The first take is allowed, but the handler responds with 404 and only successful requests count,
// so the take is refunded. The second take gets no response.
func TestMiddlewareRefundsByKeyUnlessItWasIgnored(t *testing.T) {
	for _, again := range []string{`,"again":false`, ""} {
		synctest.Test(t, func(t *testing.T) {
			var taken, refunded []string
			c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/readyz" {
					return nil, io.EOF
				}
				if strings.HasPrefix(r.URL.Path, "/v1/refund/") {
					if !r.URL.Query().Has("idempotency_key") && r.Header.Get("X-RateLimit-Age") == "" {
						t.Error("a refund has neither a key nor an age")
					}
					refunded = append(refunded, r.URL.Query().Get("idempotency_key"))
					if again == "" {
						return answer(204, ""), nil
					}
				} else if taken = append(taken, r.PostFormValue("idempotency_key")); len(taken) > 1 {
					return nil, io.EOF
				}
				return answer(200, `{"allowed":true,"limit":"uploads"`+again+`}`), nil
			})
			handler := c.MiddlewareFor(middleware.Config{Limit: "uploads", ByAddress: true, Count: middleware.Successful})(http.NotFoundHandler())
			for range 2 {
				r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/?idempotency_key=replay", nil)
				r.Header.Set("Idempotency-Key", "replay")
				handler.ServeHTTP(httptest.NewRecorder(), r)
			}
			c.Close()
			taken = slices.Compact(taken)
			want := map[bool][]string{false: taken, true: {"", taken[1]}}[again == ""]
			if len(taken) != 2 || !slices.Equal(refunded, want) {
				t.Errorf("took %q and refunded %q, want %q", taken, refunded, want)
			}
		})
	}
}

func TestTheFakeShowsOnlyTheApplicationsKeys(t *testing.T) {
	fake, request := new(client.Fake), client.Request{Limit: "api", Key: "ann", IdempotencyKey: "order-1"}
	c := twoNodes(t, fake.RoundTrip)
	for _, again := range []bool{false, true} {
		if d, err := c.Decide(t.Context(), request); err != nil || d.Again == nil || *d.Again != again {
			t.Errorf("%+v, %v", d, err)
		}
	}
	_, err := c.Charge(t.Context(), "api", "ann", 1)
	if calls := fake.Calls(); err != nil || calls[0].Params.Get("idempotency_key") != "order-1" || calls[2].Params.Has("idempotency_key") {
		t.Errorf("%+v, %v", calls, err)
	}
}
