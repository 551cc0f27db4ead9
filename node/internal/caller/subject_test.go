package caller

import (
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

func TestProxiesMayBeUnsortedAndNested(t *testing.T) {
	const visitor = "203.0.113.9"
	trusted := nets(t, "127.0.0.1", "10.0.0.0/8", "10.1.0.0/16", "::1", "9.9.9.9/24")
	for _, proxy := range []string{"127.0.0.1", "10.0.0.5", "10.2.0.1", "[::1]", "9.9.9.1"} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = proxy + ":1234"
		r.Header.Set("X-Forwarded-For", visitor)
		request := Forwarded(r)
		if got, err := Extract(key.Parse([]string{"ip"}), &request, trusted, nil, nil); err != nil || got[0] != visitor {
			t.Errorf("Extract behind %s: %v, %v", proxy, got, err)
		}
		if got, _ := Subject(&request, trusted, nil).(match.Client).Client(); got.String() != visitor {
			t.Errorf("Subject behind %s: %v", proxy, got)
		}
		if got := request.clientAddress(); got.String() != visitor {
			t.Errorf("the address for a JWT behind %s: %v", proxy, got)
		}
	}
}
