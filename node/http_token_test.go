package node

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

const clientsToken, operatorsToken = "clients-0123456789", "operators-0123456789"

// withTokens is a node with both, and a second token of each kind.
func withTokens(t *testing.T) config.Config {
	t.Setenv("TEST_API_TOKEN", clientsToken+", "+clientsToken+"-next")
	t.Setenv("TEST_ADMIN_TOKEN", operatorsToken+","+operatorsToken+"-next")
	c := testConfig(t)
	c.APITokenEnv, c.AdminTokenEnv = "TEST_API_TOKEN", "TEST_ADMIN_TOKEN"
	return c
}

// Each token opens what it is for, and the operator's everything, wherever the node listens and
// whatever it is called.
func TestATokenOpensWhatItIsFor(t *testing.T) {
	c := withTokens(t)
	for _, c.HTTP = range []string{"127.0.0.1:8080", "10.0.0.1:8080"} {
		for _, c.APIRequireToken = range []bool{false, true} {
			s := newTestServer(t, c)
			take := map[bool]int{false: 200, true: 401}[c.APIRequireToken]
			for authorization, want := range map[string][4]int{ // GET /healthz, a take, a credit, an operator's call
				"":                                   {200, take, 401, 401},
				"Bearer":                             {200, take, 401, 401},
				"Bearer ":                            {200, take, 401, 401},
				"Basic " + operatorsToken:            {200, take, 401, 401},
				"Bearer " + clientsToken[:17]:        {200, take, 401, 401},
				"Bearer " + clientsToken + ",":       {200, take, 401, 401},
				"Bearer " + clientsToken:             {200, 200, 200, 401},
				"bearer " + clientsToken + "-next":   {200, 200, 200, 401},
				"Bearer " + operatorsToken:           {200, 200, 200, 200},
				"Bearer " + operatorsToken + "-next": {200, 200, 200, 200},
				operatorsBearer(t, &c):               {200, 200, 200, 200},
			} {
				for i, call := range []string{"GET /healthz", "POST /v1/take/per-user/alice", "POST /v1/credit/per-user/alice", "POST /-/refill?paused=false"} {
					w := asked(s, call, "edge.example", "Authorization", authorization)
					if w.Code != want[i] || strings.Contains(w.Body.String(), "0123456789") {
						t.Errorf("%s, require_token %v, %q: %s: %d %s, want %d", c.HTTP, c.APIRequireToken, authorization, call, w.Code, w.Body, want[i])
					}
				}
			}
		}
	}
}

// Without a data directory that can be written to the node serves, but no operator.
func TestWithoutADirectoryThereIsNoOperator(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"", filepath.Join(file, "no-directory")} {
		c := testConfig(t)
		c.DataDir = dir
		if w := asked(newTestServer(t, c), "POST /-/refill?paused=false", "localhost", "Authorization", "Bearer "); w.Code != 403 || !strings.Contains(w.Body.String(), "admin.token_env") {
			t.Errorf("data directory %q: %d %s", dir, w.Code, w.Body)
		}
	}
}

// A client that guesses tokens is seen in the log, and cannot fill it.
func TestRefusalsAreLoggedOnceAMinute(t *testing.T) {
	var log bytes.Buffer
	c := withTokens(t)
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s := newTestServer(t, c)
	for range 100 {
		asked(s, "GET /v1/limits", "localhost", "Authorization", "Bearer guess")
	}
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "127.0.0.1:5000") || strings.Contains(text, "guess") {
		t.Errorf("%s", text)
	}
	if !strings.Contains(s.page(), `{method="GET",route="/v1/limits",status="401"} 100`) {
		t.Error("not all were counted")
	}
	log.Reset()
	s.logAccess(false)
	if strings.Contains(log.String(), "grpc") {
		t.Errorf("gRPC is off, and it says %s", log.String())
	}
	for _, want := range []string{`takes_and_checks="no authentication"`, `other_api_calls="the token in TEST_API_TOKEN"`, `operator.token or in the node's environment variable TEST_ADMIN_TOKEN"`} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("no %s in %s", want, log.String())
		}
	}
}
