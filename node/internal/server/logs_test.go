package server

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// logged returns a server that does not listen, and the buffer that it logs to.
func logged(t *testing.T, text string) (*Server, *bytes.Buffer) {
	c, log := fixture.FileConfig(t, text), new(bytes.Buffer)
	c.Logger = slog.New(slog.NewTextHandler(log, nil))
	return newTestServer(t, c), log
}

// The log file may be in the config's directory, where each new log line wakes the file watcher again.
func TestAMissingConfigIsLoggedOnce(t *testing.T) {
	s, log := logged(t, fixture.GoodFile)
	if err := os.Remove(s.Settings.File); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		s.reload.changed()
	}
	if n := strings.Count(log.String(), "no such file"); n != 1 {
		t.Errorf("%d lines:\n%s", n, log)
	}
}

// Users sometimes write a secret into a setting that expects the name of a file or a variable. The
// secret must not appear in the log.
func TestASecretInTheWrongSettingIsNotRepeated(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	for _, setting := range []string{
		"gossip: {keys_file: " + secret + "}", "tls: {cert: " + secret + ", key: " + secret + "}",
		"admin: {token_env: " + secret + "}", "api: {token_env: " + secret + "}",
	} {
		path := filepath.Join(t.TempDir(), "edge.yaml")
		fixture.WriteFile(t, path, "version: 1\nlimits: [{name: a, capacity: 1, refill_rate: 1}]\n"+setting+"\n")
		c, warnings, err := config.Read(path)
		if err == nil {
			d := fixture.Config(t)
			d.APITokenEnv, d.AdminTokenEnv = c.APITokenEnv, c.AdminTokenEnv
			n, bad := NewNode(d)
			if bad != nil {
				t.Fatal(bad)
			}
			err = n.Server.newFrontEnds()
		}
		if err == nil || strings.Contains(err.Error()+strings.Join(warnings, ""), secret) {
			t.Errorf("%s: %v %v", setting, err, warnings)
		}
	}
}

// A client that guesses tokens appears in the log, but cannot flood it.
func TestRefusalsAreLoggedOnceAMinute(t *testing.T) {
	var log bytes.Buffer
	c := fixture.WithTokens(t)
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s := newTestServer(t, c)
	for range 100 {
		fixture.Serve(s.api, "GET /v1/limits", "localhost", "Authorization", "Bearer guess")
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
