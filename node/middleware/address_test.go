package middleware_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/openclaw/edge/node/middleware"
)

func TestAddressKeyFollowsTrustedProxiesInDecide(t *testing.T) {
	g := &middleware.Guard{Config: middleware.Config{
		Limit:          "api",
		OnFailure:      middleware.FailClosed,
		Key:            middleware.AddressKey,
		TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
	}}
	for peer, want := range map[string]string{"10.0.0.1:1": "2001:db8::/64", "192.0.2.1:1": "192.0.2.1", "": ""} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.RemoteAddr = peer
		r.Header.Set("X-Forwarded-For", "2001:db8::7")
		got := ""
		g.Decide(r, func(_ *http.Request, _ http.Header, key string, _ map[string]string) (middleware.Outcome, error) {
			got = key
			return middleware.Outcome{}, nil
		})
		if got != want {
			t.Errorf("from %q: the key is %q, want %q", peer, got, want)
		}
	}
}
