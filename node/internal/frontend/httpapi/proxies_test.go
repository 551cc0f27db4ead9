package httpapi_test

import (
	"net/http/httptest"
	"net/netip"
	"strconv"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// withProxies trusts addresses that cannot be merged, in descending order. The last two are
// 10.0.0.3 and 10.0.0.1.
func withProxies(count int) func(*config.Config) {
	return func(c *config.Config) {
		c.TrustedProxies = nil
		for i := 2*count - 1; i > 0; i -= 2 {
			c.TrustedProxies = append(c.TrustedProxies, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 32))
		}
	}
}

func TestTrustedProxiesNeedNoOrder(t *testing.T) {
	s := checkServer(t, withProxies(4000))
	askCheck(s, "/v1/check/ip", "X-Forwarded-For", "203.0.113.7, 10.0.9.2, 10.0.31.63, 10.0.9.1")
	if got := takenFrom(t, s, "ip", "10.0.9.2"); got != 1 {
		t.Errorf("%d tokens were taken from the first untrusted address", got)
	}
}

func BenchmarkCheckBehindProxies(b *testing.B) {
	for _, count := range []int{2, 4000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			s := checkServer(b, withProxies(count), func(c *config.Config) {
				for i := range c.Limits {
					c.Limits[i].Capacity = crdt.MaxCapacity
					c.Limits[i].Rate = fixture.MustRate(b, "1000000")
				}
			})
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/check/ip", nil)
			r.RemoteAddr = "10.0.0.1:1234"
			r.Header.Set("X-Forwarded-For", "203.0.113.7, 10.0.0.3")
			b.ReportAllocs()
			for b.Loop() {
				s.ServeHTTP(w, r)
			}
			if w.Code != 200 {
				b.Fatal(w.Code, w.Body)
			}
		})
	}
}
