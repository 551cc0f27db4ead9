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
		s := startWithClaims(t, "audience: api", setting, ruleByToken, "")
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

// One jwt section serves proxies, which copy Authorization, and middleware, which does not.
func TestNamingTheCopyOfAuthorizationKeepsTheOriginal(t *testing.T) {
	s := startWithClaims(t, "audience: api", "audience: api, header: x-client-authorization", "headers: [", "headers: [X-Client-Authorization, ", ruleByToken, "")
	ann := s.bearer(issuer.Claims{"sub": "ann"})
	copied := strings.Replace(ann, "|", "|X-Client-", 1)
	for way, send := range s.everyWay(t) {
		for headers, want := range map[string]string{
			"":                                    "anonymous",
			ann:                                   "members",
			ann + "|X-Client-Authorization: x":    "members",
			ann + ann + copied:                    "",
			"|Authorization: Basic YTpi" + copied: "members",
		} {
			if got := s.counted(func() { send(fixture.SiteRequest("GET a.example /" + headers)) }); got != want {
				t.Errorf("%s, %.40q: %q counted, want %q", way, headers, got, want)
			}
		}
	}
}

func TestACopyOfAuthorizationNeedsTheAPIToken(t *testing.T) {
	s := startWithClaims(t)
	copied := "|X-Client-Authorization: Bearer " + s.key.Sign(t, issuer.Claims{"sub": "ann"})
	for way, send := range s.everyWay(t) {
		if got := s.counted(func() { send(fixture.SiteRequest("GET a.example /|Authorization: Bearer guess" + copied)) }); got != "anonymous" {
			t.Errorf("%s: %q counted", way, got)
		}
	}
}
