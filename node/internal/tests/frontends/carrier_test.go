package frontends

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

func TestTheLargestTokenCountsInEveryFrontEnd(t *testing.T) {
	for setting, header := range map[string]string{"audience: api": "Authorization: Bearer ", "audience: api, cookie: session": "Cookie: session="} {
		s := startWithClaims(t, "audience: api", setting)
		token := ""
		for size := 12_300; token == "" || len(token) > 16<<10; size -= 10 {
			token = s.key.Sign(t, issuer.Claims{"sub": "ann", "groups": strings.Repeat("g", size)})
		}
		hops := "|X-Forwarded-For: " + strings.Repeat("10.0.0.1, ", 600) + "203.0.113.7"
		for way, send := range s.everyWay(t) {
			status := 0
			got := s.counted(func() { status = send(fixture.SiteRequest("GET a.example /|" + header + token + hops)) })
			if got != "members" || status != http.StatusOK {
				t.Errorf("%s, %s: status %d, and %q counted", way, setting, status, got)
			}
		}
	}
}
