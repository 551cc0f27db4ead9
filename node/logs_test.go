package node

import (
	"bytes"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
)

// logged is a server that does not listen, and its log.
func logged(t *testing.T, text string) (*server, *bytes.Buffer) {
	n, err := New(fileConfig(t, text))
	if err != nil {
		t.Fatal(err)
	}
	log := new(bytes.Buffer)
	n.log = slog.New(slog.NewTextHandler(log, nil))
	s, err := newServer(n)
	if err != nil {
		t.Fatal(err)
	}
	return s, log
}

// The log may stand beside the config, and each of its lines wakes the watch.
func TestAMissingConfigIsLoggedOnce(t *testing.T) {
	s, log := logged(t, goodFile)
	r, err := newReloader(s.node)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(s.node.cfg.File); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		r.changed()
	}
	if n := strings.Count(log.String(), "no such file"); n != 1 {
		t.Errorf("%d lines:\n%s", n, log)
	}
}

// If clients are refused because their proxy is not trusted, the log says so.
func TestAnUntrustedProxyIsNamed(t *testing.T) {
	s, log := logged(t, "version: 1\nlimits:\n  - {name: per-ip, key: ip, capacity: 1, refill_rate: 1/h}\n")
	for i := range 5 {
		r := httptest.NewRequest("GET", "/v1/check/per-ip", nil)
		r.Header.Set("X-Forwarded-For", "203.0.113.1")
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, r); (w.Code == 200) != (i == 0) {
			t.Errorf("%d: %d", i, w.Code)
		}
	}
	if n := strings.Count(log.String(), "not in trusted_proxies"); n != 1 {
		t.Errorf("%d lines:\n%s", n, log)
	}
	w := httptest.NewRecorder()
	s.metrics.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if !strings.Contains(w.Body.String(), "\nopenclaw_untrusted_proxy_refusals_total 4\n") {
		t.Error("the four refusals are not counted")
	}
}

// Where a setting wants the name of a file or of a variable, people write the secret itself. It does not get into the log.
func TestASecretInTheWrongSettingIsNotRepeated(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	for _, setting := range []string{
		"gossip: {keys_file: " + secret + "}", "tls: {cert: " + secret + ", key: " + secret + "}",
		"admin: {token_env: " + secret + "}", "api: {token_env: " + secret + "}",
	} {
		path := filepath.Join(t.TempDir(), "edge.yaml")
		write(t, path, "version: 1\nlimits: [{name: a, capacity: 1, refill_rate: 1}]\n"+setting+"\n")
		c, warnings, err := config.Read(path)
		if err == nil {
			d := testConfig(t)
			d.APITokenEnv, d.AdminTokenEnv = c.APITokenEnv, c.AdminTokenEnv
			n, bad := New(d)
			if bad != nil {
				t.Fatal(bad)
			}
			_, err = newServer(n)
		}
		if err == nil || strings.Contains(err.Error()+strings.Join(warnings, ""), secret) {
			t.Errorf("%s: %v %v", setting, err, warnings)
		}
	}
}

// Nodes that come and go are everyday life. The log has a line when one is missing, and when it is back.
func TestTheLogTellsOfMissingMembersAlone(t *testing.T) {
	for _, count := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			net := memnet.New(1)
			ms := newLives(t, net, count, func(*config.Config) {})
			first, last := ms[0], ms[count-1]
			time.Sleep(10 * time.Second)
			if log := first.log.String(); strings.Contains(log, "missing") || strings.Contains(log, "msg=refill") {
				t.Errorf("%d nodes have started:\n%s", count, log)
			}
			part(net, true, last, ms[:count-1]...)
			time.Sleep(10 * time.Second)
			if log := first.log.String(); !strings.Contains(log, "members are unreachable") || !strings.Contains(log, "refill.missing="+last.cfg.Node) {
				t.Errorf("one of %d is cut off:\n%s", count, log)
			}
			part(net, false, last, ms[:count-1]...)
			time.Sleep(10 * time.Second)
			before := first.log.String()
			if strings.Count(before, "all members are reachable again") != 1 {
				t.Errorf("all %d are back:\n%s", count, before)
			}
			stopAll(ms[1:]...)
			time.Sleep(10 * time.Second)
			if after := strings.TrimPrefix(first.log.String(), before); strings.Contains(after, "missing") {
				t.Errorf("the others of %d have left:\n%s", count, after)
			}
			first.stop()
		})
	}
}
