package httpapi_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestUnlistedProxiesAreLoggedOnce(t *testing.T) {
	const limits = `version: 1
limits:
  - {name: ip, key: ip, capacity: 1, refill_rate: 1/h, exempt: 10.0.0.0/8}
  - {name: all, key: global, capacity: 1, refill_rate: 1/h}
`
	for name, c := range map[string]struct{ limit, peer, hops, want string }{
		"a correct setup":        {"ip", "127.0.0.1", "203.0.113.%d", ""},
		"no limit by address":    {"all", "10.1.2.3", "203.0.113.%d", ""},
		"one visitor behind":     {"ip", "127.0.0.1", "203.0.113.%d,192.0.2.1,192.0.2.10", ""},
		"an exempt peer":         {"ip", "10.1.2.3", "203.0.113.%d", "is not trusted"},
		"a link-local peer":      {"ip", "169.254.1.1", "203.0.113.%d", "is not trusted"},
		"a private hop":          {"ip", "127.0.0.1", "203.0.113.%d,100.64.0.1", "is not trusted"},
		"a public hop, for many": {"ip", "127.0.0.1", "203.0.113.%d,192.0.2.10", "may be a proxy"},
	} {
		for _, route := range []string{"check", "take"} {
			t.Run(name+", "+route, func(t *testing.T) {
				cfg, log := fixture.FileConfig(t, limits), new(bytes.Buffer)
				cfg.Logger = fixture.TextLogger(log)
				s := harness.IdleServer(t, cfg)
				for i := range 100 {
					r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/"+route+"/"+c.limit, nil)
					r.RemoteAddr = c.peer + ":1234"
					r.Header.Set("X-Forwarded-For", fmt.Sprintf(c.hops, i))
					r.Header.Set(api.HeaderRequest, api.Describe(r, []string{"header.x-forwarded-for"}, true))
					s.ServeHTTP(httptest.NewRecorder(), r)
				}
				if strings.Count(log.String(), "trusted_proxies") != min(len(c.want), 1) || !strings.Contains(log.String(), c.want) {
					t.Errorf("want %q, got:\n%s", c.want, log)
				}
			})
		}
	}
}
