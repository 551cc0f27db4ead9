package frontends

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/issuer"
	"github.com/openclaw/edge/testnet/program"
)

const claimsYAML = `
jwt: {jwks_url: "ISSUER", issuer: "https://id.example/", audience: api}
keys: {user: {claim: sub}}
limits:
  - {name: members, key: user, capacity: 100, window: lifetime, when: {claim: sub}}
  - {name: anonymous, key: ip, capacity: 100, window: lifetime, unless: {claim: sub}}
  - {name: staff, key: [{claim: "https://app.example/org", lowercase: true}, ip], capacity: 100, window: lifetime, when: {claim: {/realm/roles: staff}}}
groups: {site: [members, anonymous, staff]}
plans: {tiny: {members: 1}}
envoy:
  domains:
    edge: [{match: [{key: remote_address}], prefix: true, headers: [Authorization, Cookie], limit: site}]
    verified: [{match: [{key: remote_address}], prefix: true, headers: [user, Authorization], limit: site}]
` + ruleByToken

// ruleByToken is valid only if the token is in Authorization. Otherwise that header would become a key.
const ruleByToken = "    token: [{match: [{key: authorization}], limit: site}]\n"

// signedIn is a node with claimsYAML, and its issuer.
type signedIn struct {
	*frontEnds
	key issuer.Key
	cfg config.Config
	log program.Output
}

// startWithClaims starts an issuer, and a node whose config is claimsYAML with the replacements in
// oldnew.
func startWithClaims(t *testing.T, oldnew ...string) *signedIn {
	s, keys := &signedIn{key: issuer.NewKey(t, "first")}, new(issuer.Server)
	keys.Publish(issuer.KeySet(s.key))
	server := httptest.NewServer(keys)
	t.Cleanup(server.Close)
	text := strings.NewReplacer(append(oldnew, "ISSUER", server.URL)...).Replace(claimsYAML)
	s.cfg = fixture.WithFile(t, fixture.Config(t), text)
	s.cfg.File, s.cfg.Logger, s.cfg.LogDenials = filepath.Join(t.TempDir(), "edge.yaml"), fixture.TextLogger(&s.log), true
	fixture.WriteFile(t, s.cfg.File, text)
	n := harness.StartNode(t, s.cfg)
	s.frontEnds = &frontEnds{Running: n, t: t, envoy: fixture.NewEnvoyClient(t, n.GRPCAddr)}
	return s
}

func (s *signedIn) bearer(claims issuer.Claims) string {
	return "|Authorization: Bearer " + s.key.Sign(s.t, claims)
}

// ways returns the front ends of everyWay, and Envoy.
func (s *signedIn) ways(t *testing.T) map[string]func(*http.Request) int {
	ways := s.everyWay(t)
	ways["Envoy"] = func(r *http.Request) int {
		entries := []string{"remote_address", r.Header.Get("X-Forwarded-For")}
		for _, name := range []string{"authorization", "cookie"} {
			for _, value := range r.Header.Values(name) {
				entries = append(entries, name, value)
			}
		}
		if s.envoy.Ask("edge", fixture.Descriptor(entries...)).OverallCode != ratelimitv3.RateLimitResponse_OK {
			return http.StatusTooManyRequests
		}
		return http.StatusOK
	}
	return ways
}

func TestClaimsSelectLimitsAndKeysInEveryFrontEnd(t *testing.T) {
	s := startWithClaims(t)
	ann, ways := issuer.Claims{"sub": "auth0|ann"}, s.ways(t)
	staff := issuer.Claims{"sub": "bob", "https://app.example/org": "ACME", "realm": issuer.Claims{"roles": []string{"user", "staff"}}}
	for way, send := range ways {
		for _, test := range []struct{ name, headers, want string }{
			{"a token", s.bearer(ann), "members"},
			{"a refreshed token", s.bearer(ann), "members"},
			{"staff", s.bearer(staff), "members staff"},
			{"no token", "", "anonymous"},
			{"no subject", s.bearer(nil), "anonymous"},
			{"expired", s.bearer(issuer.Claims{"sub": "auth0|ann", "exp": 1}), "anonymous"},
			{"foreign", s.bearer(issuer.Claims{"sub": "auth0|ann", "aud": "shop"}), "anonymous"},
			{"forged", "|Authorization: Bearer " + issuer.NewKey(t, "first").Sign(t, ann), "anonymous"},
		} {
			status := 0
			got := s.counted(func() { status = send(fixture.SiteRequest("GET a.example /" + test.headers)) })
			if got != test.want || status != http.StatusOK {
				t.Errorf("%s, %s: status %d, and %q counted; want %q", way, test.name, status, got, test.want)
			}
		}
		if status := send(fixture.SiteRequest("GET a.example /" + s.bearer(ann) + s.bearer(ann))); way != "Envoy" && status != http.StatusBadRequest {
			t.Errorf("%s: a repeated token gets %d", way, status)
		}
	}
	s.mustCall("POST", "/v1/take/members?user=auth0%7Cann")
	for bucket, want := range map[string]int{"members/auth0|ann": 2*len(ways) + 1, "staff/acme|203.0.113.7": len(ways)} {
		if got := s.used(strings.ReplaceAll(bucket, "|", url.PathEscape("|"))); int(got) != want {
			t.Errorf("%s has used %v, want %d", bucket, got, want)
		}
	}
	s.Scrape(t, `jwt_tokens_total{result="expired"} `+strconv.Itoa(len(ways)), "jwt_keys 1")
}

func TestATokenInACookie(t *testing.T) {
	s := startWithClaims(t, "audience: api", "audience: api, cookie: session", ruleByToken, "")
	for way, send := range s.ways(t) {
		token := s.key.Sign(t, issuer.Claims{"sub": "ann"})
		for headers, want := range map[string]string{"|Cookie: a=b; session=" + token: "members", "|Authorization: Bearer " + token: "anonymous"} {
			if got := s.counted(func() { send(fixture.SiteRequest("GET a.example /" + headers)) }); got != want {
				t.Errorf("%s, %.12s: %q counted, want %q", way, headers, got, want)
			}
		}
	}
}

func TestEnvoyCanSendTheVerifiedValue(t *testing.T) {
	s := startWithClaims(t)
	got := s.counted(func() { s.envoy.Ask("verified", fixture.Descriptor("remote_address", "203.0.113.7", "user", "ann")) })
	if got != "members" || s.used("members/ann") != 1 {
		t.Errorf("with the value, %q counted", got)
	}
	if got := s.counted(func() { s.envoy.Ask("verified", fixture.Descriptor("remote_address", "203.0.113.7")) }); got != "anonymous" {
		t.Errorf("without it, %q counted", got)
	}
}

func TestPlansAndBlocksFollowTheClaimAndNoTokenIsKept(t *testing.T) {
	s := startWithClaims(t)
	operator := []string{"Authorization", fixture.OperatorBearer(t, &s.cfg)}
	s.Call(t, "PUT", "/-/plans/user=ann?plan=tiny", "", operator...)
	s.Call(t, "PUT", "/-/plans/user=bob?blocked=unpaid", "", operator...)
	s.mustCall("POST", "/v1/take/members/ann")
	var seen strings.Builder
	for way, send := range s.ways(t) {
		for _, user := range []string{"ann", "bob"} {
			if status := send(fixture.SiteRequest("GET a.example /" + s.bearer(issuer.Claims{"sub": user}))); status == http.StatusOK {
				t.Errorf("%s: %s is allowed", way, user)
			}
		}
	}
	for _, token := range []string{s.key.Sign(t, issuer.Claims{"sub": []string{"list"}}), issuer.NewKey(t, "other").Sign(t, nil)} {
		s.envoy.Ask("token", fixture.Descriptor("authorization", "Bearer "+token))
		seen.WriteString(s.Call(t, "GET", "/v1/check/site", "", "Authorization", "Bearer "+token).Text)
	}
	for _, path := range []string{"/v1/denials", "/-/usage?limit=members", "/-/usage?limit=anonymous"} {
		seen.WriteString(s.Call(t, "GET", path, "", operator...).Text)
	}
	s.Call(t, "POST", "/-/snapshot", "", operator...)
	seen.WriteString(s.Scrape(t) + s.log.String())
	err := filepath.WalkDir(s.cfg.DataDir, func(path string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(path) // it may be a directory
		seen.Write(text)
		return err
	})
	if text := seen.String(); err != nil || strings.Contains(text, "eyJ") || !strings.Contains(text, "is not a single value") {
		t.Errorf("a token appears at byte %d, or the check has not rejected a list (%v)", strings.Index(text, "eyJ"), err)
	}
	if rows := s.Call(t, "GET", "/-/usage?limit=anonymous", "", operator...).Text; !strings.Contains(rows, `"key":"global"`) {
		t.Errorf("the address limit has made a key of the token: %s", rows)
	}
}

func TestTheJWTSectionAppliesOnReload(t *testing.T) {
	s := startWithClaims(t)
	text, err := os.ReadFile(s.cfg.File)
	if err != nil {
		t.Fatal(err)
	}
	request := fixture.SiteRequest("GET a.example /" + s.bearer(issuer.Claims{"sub": "ann"}))
	for _, step := range []struct{ audience, want string }{{"api", "members"}, {"shop", "anonymous"}, {"api", "members"}} {
		fixture.WriteFile(t, s.cfg.File, strings.Replace(string(text), "audience: api", "audience: "+step.audience, 1))
		reloaded := s.Call(t, "POST", "/-/reload", "", "Authorization", fixture.OperatorBearer(t, &s.cfg))
		if got := s.counted(func() { s.ways(t)["embedded"](request) }); got != step.want || strings.Contains(reloaded.Text, `"restart":true`) {
			t.Errorf("with the audience %s, %q counted; the reload says %s", step.audience, got, reloaded.Text)
		}
	}
}

func TestANodeWithoutTheSectionSeesNoTokens(t *testing.T) {
	s := &signedIn{key: issuer.NewKey(t, "first")}
	s.cfg = fixture.WithFile(t, fixture.Config(t), strings.Replace(claimsYAML, "ISSUER", "https://id.example/keys", 1))
	s.cfg.JWT = nil
	n := harness.StartNode(t, s.cfg)
	s.frontEnds = &frontEnds{Running: n, t: t, envoy: fixture.NewEnvoyClient(t, n.GRPCAddr)}
	for way, send := range s.ways(t) {
		for _, headers := range []string{"", s.bearer(issuer.Claims{"sub": "ann"})} {
			status := 0
			got := s.counted(func() { status = send(fixture.SiteRequest("GET a.example /" + headers)) })
			if got != "anonymous" || status != http.StatusOK {
				t.Errorf("%s: status %d, and %q counted", way, status, got)
			}
		}
	}
	s.envoy.Ask("token", fixture.Descriptor("authorization", "Bearer "+s.key.Sign(t, nil)))
	operator := []string{"Authorization", fixture.OperatorBearer(t, &s.cfg)}
	if rows := s.Call(t, "GET", "/-/usage?limit=anonymous", "", operator...).Text; !strings.Contains(rows, `"key":"global"`) {
		t.Errorf("the address limit has made a key of the token: %s", rows)
	}
	if stats := s.Call(t, "GET", "/v1/stats", "", operator...).Text; !strings.Contains(stats, "has no jwt section") {
		t.Errorf("the page gets %s", stats)
	}
}
