package frontends

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/issuer"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// signedInLimits deny every anonymous request.
const signedInLimits = `version: 1
groups: {site: [members, anonymous]}
limits:
  - {name: members, key: {claim: sub}, capacity: 1000000, window: lifetime, when: {claim: sub}}
  - {name: anonymous, key: ip, capacity: 0, window: lifetime, unless: {claim: sub}}
`

// startProvider starts an issuer with discovery, and returns its name. It also serves the keys of a
// stranger at /other/keys.
func startProvider(t *testing.T, key issuer.Key) string {
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	for prefix, set := range map[string][]byte{"": issuer.KeySet(key), "/other": issuer.KeySet(issuer.NewKey(t, "other"))} {
		name, document, keys := server.URL+prefix, new(issuer.Server), new(issuer.Server)
		document.Publish(fmt.Appendf(nil, `{"issuer":%q,"jwks_uri":%q}`, name, name+"/keys"))
		keys.Publish(set)
		mux.Handle(prefix+"/.well-known/openid-configuration", document)
		mux.Handle(prefix+"/keys", keys)
	}
	return server.URL
}

// reloadSection reloads a node with a jwt section, and returns the warnings and the error as text.
func reloadSection(o *harness.Operator, section string) string {
	path := filepath.Join(o.T.TempDir(), "edge.yaml")
	fixture.WriteFile(o.T, path, signedInLimits+"jwt: {"+section+"}")
	warnings, err := o.Node.ReloadFrom(path, false)
	if err != nil {
		return err.Error()
	}
	return strings.Join(warnings, "\n")
}

// sendForAMinute sends the token to each node every three seconds, in Authorization and in a
// cookie. It returns the share that has counted.
func sendForAMinute(nodes []*harness.Operator, token string) float64 {
	counted := 0
	for range 20 {
		for _, o := range nodes {
			r, w := httptest.NewRequestWithContext(o.T.Context(), http.MethodGet, "/v1/check/site", nil), httptest.NewRecorder()
			r.Header = http.Header{"Authorization": {"Bearer " + token}, "Cookie": {"session=" + token}}
			o.Server().ServeHTTP(w, r)
			if w.Code == http.StatusOK {
				counted++
			}
		}
		time.Sleep(3 * time.Second)
	}
	return float64(counted) / float64(20*len(nodes))
}

func TestATypoInTheJWTSectionIsHarmlessOrReported(t *testing.T) {
	seeds.SkipSlow(t)
	key := issuer.NewKey(t, "first")
	name := startProvider(t, key)
	t.Setenv("OTHER_SECRET", strings.Repeat("s", 32))
	expand := strings.NewReplacer("NAME", name).Replace
	const good = "issuer: 'NAME', audience: api"
	typos := []struct {
		section string
		counted float64 // the share of requests that still count for their user
		reload  string  // what the reload says
		shown   string  // what the log and the page say after a minute
	}{
		{"issuer: 'NAME/', audience: api", 0, "calls itself", "calls itself"},
		{"issuer: 'NAME/realm', audience: api", 0, "status 404", "status 404"},
		{"issuer: 'NAME/other', audience: api", 0, "", "iss is not in jwt.issuer"},
		{"issuer: 'NAME/', audience: api, jwks_url: 'NAME/keys'", 0, "", "but jwt.issuer is"},
		{"issuer: 'NAME', audience: apl", 0, "", "but jwt.audience is"},
		{"issuer: 'NAME', audiense: api", 1, "did you mean audience", ""},
		{"issuer: 'NAME', any_audience: ture", 1, "any_audience", ""},
		{good + ", jwks_url: 'NAME/kyes'", 1, "stay in use", "stay in use"},
		{good + ", jwks_url: 'NAME/.well-known/openid-configuration'", 1, "not a JSON Web Key Set", "stay in use"},
		{good + ", jwks_url: 'NAME/other/keys'", 0, "", "no key has the token's kid"},
		{good + ", jwks_file: kyes.json", 1, "jwt.jwks_file", ""},
		{good + ", secret_env: OTHER_SECERT", 1, "jwt.secret_env", ""},
		{good + ", secret_env: OTHER_SECRET", 0, "", "no key has the token's kid"},
		{good + ", header: Authorisation", 0, "", "in the header Authorisation"},
		{good + ", cookie: sesion", 0, "", "in the cookie sesion"},
		{good + ", verified_by: gatway", 1, "jwt.verified_by", ""},
	}
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, 3, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, signedInLimits+expand("jwt: {"+good+"}"))
			c.Tick = 200 * time.Millisecond
		})
		defer harness.StopAll(machines...)
		nodes := []*harness.Operator{harness.NewOperator(machines[0]), harness.NewOperator(machines[1]), harness.NewOperator(machines[2])}
		for _, typo := range typos {
			logged := map[*harness.Operator]int{}
			for _, o := range nodes {
				said := reloadSection(o, expand(good))
				logged[o] = len(o.Log.String())
				said += reloadSection(o, expand(typo.section))
				if !hasOnly(said, typo.reload) {
					t.Errorf("%s: the reloads say %q, want %q", typo.section, said, typo.reload)
				}
			}
			counted := sendForAMinute(nodes, key.Sign(t, issuer.Claims{"iss": name, "sub": "ann"}))
			if counted != typo.counted {
				t.Errorf("%s: a share of %v has counted, want %v", typo.section, counted, typo.counted)
			}
			for _, o := range nodes {
				_, shown, _ := strings.Cut(o.Do("GET /v1/stats", ""), "jwt_problems")
				log := o.Log.String()[logged[o]:]
				if !hasOnly(shown, typo.shown) || !strings.Contains(log, typo.shown) {
					t.Errorf("%s: want %q on the page and in the log, got %q and\n%s", typo.section, typo.shown, shown, log)
				}
			}
		}
	})
}

// hasOnly reports whether text contains want, or is empty if want is.
func hasOnly(text, want string) bool {
	return strings.Contains(text, want) && (text == "") == (want == "")
}
