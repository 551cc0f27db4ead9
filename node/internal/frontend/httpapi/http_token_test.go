package httpapi_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Each token grants access to its own routes, and the operator token to all routes, regardless of
// the listen address and the host name.
func TestATokenOpensWhatItIsFor(t *testing.T) {
	c := fixture.WithTokens(t)
	c.APIAllowAnonymous = true
	for _, c.HTTP = range []string{"127.0.0.1:8080", "10.0.0.1:8080"} {
		for _, c.APIRequireToken = range []bool{false, true} {
			s := harness.IdleServer(t, c)
			take := map[bool]int{false: 200, true: 401}[c.APIRequireToken]
			for authorization, want := range map[string][4]int{ // GET /healthz, a take, a credit, an operator's call
				"":                                     {200, take, 401, 401},
				"Bearer":                               {200, take, 401, 401},
				"Bearer ":                              {200, take, 401, 401}, //nolint:gocritic // the scheme without a token
				"Basic " + fixture.OperatorsToken:      {200, take, 401, 401},
				"Bearer " + fixture.ClientsToken[:17]:  {200, take, 401, 401},
				"Bearer " + fixture.ClientsToken + ",": {200, take, 401, 401},
				"Bearer " + fixture.ClientsToken:       {200, 200, 200, 401},
				"bearer " + fixture.ClientsToken + "-next":   {200, 200, 200, 401},
				"Bearer " + fixture.OperatorsToken:           {200, 200, 200, 200},
				"Bearer " + fixture.OperatorsToken + "-next": {200, 200, 200, 200},
				fixture.OperatorBearer(t, &c):                {200, 200, 200, 200},
			} {
				for i, call := range []string{"GET /healthz", "POST /v1/take/per-user/alice", "POST /v1/credit/per-user/alice", "POST /-/refill?paused=false"} {
					w := fixture.Serve(s, call, "edge.example", "Authorization", authorization)
					if w.Code != want[i] || strings.Contains(w.Body.String(), "0123456789") {
						t.Errorf("%s, require_token %v, %q: %s: %d %s, want %d", c.HTTP, c.APIRequireToken, authorization, call, w.Code, w.Body, want[i])
					}
				}
			}
		}
	}
}

func TestOnlyACheckAcceptsTheTokenInItsOwnHeader(t *testing.T) {
	c := fixture.WithTokens(t)
	c.APIRequireToken = true
	s := harness.IdleServer(t, c)
	for _, test := range []struct {
		call, token string
		rejected    bool
	}{
		{"GET /v1/check/per-user", fixture.ClientsToken, false},
		{"GET /v1/check/per-user", "guess", true},
		{"POST /v1/take/per-user/alice", fixture.ClientsToken, true},
	} {
		w := fixture.Serve(s, test.call, "edge.example", "X-RateLimit-Authorization", "Bearer "+test.token)
		if (w.Code == 401) != test.rejected {
			t.Errorf("%+v: status %d", test, w.Code)
		}
	}
}

// Without a writable data directory, the node still serves requests, but has no operator token.
func TestWithoutADirectoryThereIsNoOperator(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"", filepath.Join(file, "no-directory")} {
		c := fixture.Config(t)
		c.DataDir = dir
		if w := fixture.Serve(harness.IdleServer(t, c), "POST /-/refill?paused=false", "localhost", "Authorization", "Bearer "); w.Code != 403 || !strings.Contains(w.Body.String(), "admin.token_env") {
			t.Errorf("data directory %q: %d %s", dir, w.Code, w.Body)
		}
	}
}
