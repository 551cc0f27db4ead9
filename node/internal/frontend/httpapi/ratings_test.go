package httpapi

import (
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/config"
)

func TestAnAnonymousVoteIsChargedToItsAddress(t *testing.T) {
	for from, want := range map[string]string{"192.0.2.7:99": "192.0.2.7", "[2001:db8:1:2:3::4]:5": "2001:db8:1:2::/64", "[::ffff:192.0.2.7]:9": "192.0.2.7", "@": "unknown", "127.0.0.1:8": "203.0.113.9"} {
		r := httptest.NewRequest("POST", "/", nil)
		r.RemoteAddr = from
		r.Header.Set("X-Forwarded-For", "198.51.100.1, 203.0.113.9")
		address, _ := voterAddress(r, config.Default().TrustedProxies, false)
		if got := payerAt(address); got != want {
			t.Errorf("%s is charged as %s, want %s", from, got, want)
		}
	}
}

func TestTheAddressOfABackendIsNotAVisitors(t *testing.T) {
	for _, c := range []struct {
		from, forwarded string
		hasToken        bool
		visitor         string
	}{
		{"127.0.0.1:8", "", false, ""},
		{"127.0.0.1:8", "127.0.0.1", false, ""},
		{"127.0.0.1:8", "10.0.0.9", false, "10.0.0.9"},
		{"10.0.0.1:8", "", false, ""},
		{"10.0.0.1:8", "203.0.113.9", false, "10.0.0.1"},
		{"192.0.2.7:8", "", false, "192.0.2.7"},
		{"192.0.2.7:8", "203.0.113.9", false, "192.0.2.7"},
		{"192.0.2.7:8", "", true, ""},
		{"192.0.2.7:8", "unknown", true, ""},
		{"192.0.2.7:8", "203.0.113.9", true, "203.0.113.9"},
	} {
		r := httptest.NewRequest("POST", "/", nil)
		r.RemoteAddr = c.from
		if c.forwarded != "" {
			r.Header.Set("X-Forwarded-For", c.forwarded)
		}
		address, isVisitor := voterAddress(r, config.Default().TrustedProxies, c.hasToken)
		if isVisitor != (c.visitor != "") || isVisitor && address.String() != c.visitor {
			t.Errorf("%+v: got %v, %t", c, address, isVisitor)
		}
	}
}

// A removal with a parameter that it does not know removes nothing: top=5 does not mean all of them.
func TestARemovalKnowsOnlyItsPrefix(t *testing.T) {
	for _, query := range []string{"", "top=5", "prefix=spam-&top=5", "prefix=spam-&top=x", "prefix=a&prefix=b"} {
		r := httptest.NewRequest("DELETE", "/v1/ratings?"+query, nil)
		if _, err := withQuery(new(API).removePrefix, "prefix")(httptest.NewRecorder(), r, ""); err == nil {
			t.Errorf("%q is not refused", query)
		}
	}
}
