package testpage

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/alerts"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// site is a real Alertmanager with the shipped config. All its integrations lead to one local server.
type site struct {
	t   *testing.T
	url string

	mu    sync.Mutex // guards paths
	paths []string   // that were called with the test page
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.Contains(string(body), "Test page") {
		s.paths = append(s.paths, r.URL.Path)
	}
	if strings.Contains(string(body), "revoked-key") {
		w.WriteHeader(http.StatusBadRequest)
	}
	io.WriteString(w, "ok")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start has no file for PagerDuty's key if that is empty. It deletes the lines that match remove.
func start(t *testing.T, key, remove string) *site {
	binary := tier.Tool(t, "alertmanager", "prometheus-alertmanager")
	s, dir := &site{t: t}, t.TempDir()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	shipped, err := fs.Sub(alerts.Files(), "alertmanager")
	must(t, err)
	must(t, os.CopyFS(dir, shipped))
	file := filepath.Join(dir, "alertmanager.yml")
	original, err := os.ReadFile(file)
	must(t, err)
	text := regexp.MustCompile(`    email_configs:\n(      .*\n)+`+remove).ReplaceAllString(string(original), "")
	text = regexp.MustCompile(`url: https?://[^/]+`).ReplaceAllString(text, "url: "+server.URL)
	text = strings.NewReplacer("/etc/alertmanager/secrets", dir, "\nglobal:\n", "\nglobal:\n  pagerduty_url: "+server.URL+"/pagerduty\n").Replace(text)
	for name, content := range map[string]string{
		"alertmanager.yml": text, "slack_url": server.URL + "/slack", "pagerduty_key": key, "deadman_token": "a", "openclaw_admin_token": "b",
	} {
		if content != "" {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		}
	}
	p, err := program.Start(binary, "--config.file="+file, "--storage.path="+t.TempDir(), "--web.listen-address=127.0.0.1:0", "--cluster.listen-address=")
	must(t, err)
	t.Cleanup(p.Kill)
	s.url = "http://" + p.Addr
	return s
}

func (s *site) post(path, body string) {
	response, err := http.Post(s.url+"/api/v2/"+path, "application/json", strings.NewReader(body))
	must(s.t, err)
	response.Body.Close()
}

const watchdog = `[{"labels": {"alertname": "OpenClawWatchdog"}}]`

// connectPrometheus sends the watchdog again and again, until the test ends.
func (s *site) connectPrometheus() {
	var sender sync.WaitGroup
	s.t.Cleanup(sender.Wait)
	sender.Go(func() {
		for ; s.t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			s.post("alerts", watchdog)
		}
	})
}

// send expects an error with the text failure, if any, and those lines in the report.
func (s *site) send(failure string, lines ...string) {
	s.t.Helper()
	var report strings.Builder
	err := Send(s.t.Context(), Config{Address: s.url, Labels: map[string]string{"node": "edge-1"}, Timeout: time.Minute}, &report)
	if (err != nil) != (failure != "") || !strings.Contains(fmt.Sprint(err), failure) {
		s.t.Errorf("got the error %v, want %q", err, failure)
	}
	for _, line := range lines {
		if !strings.Contains(report.String(), line+"\n") {
			s.t.Errorf("no line %q in\n%s", line, &report)
		}
	}
}

func TestEachRunPagesAndStartsNoFailover(t *testing.T) {
	s := start(t, "key", "")
	am, err := newAlertmanager(s.url)
	must(t, err)
	s.post("alerts", watchdog) // from a Prometheus that has stopped since
	lastHeard, err := watchdogTime(t.Context(), am)
	must(t, err)
	if err := awaitWatchdog(t.Context(), am, lastHeard, time.Time{}); !strings.Contains(fmt.Sprint(err), "no OpenClawWatchdog") {
		t.Error("without Prometheus:", err)
	}
	s.connectPrometheus()
	s.send("")
	s.send("", "receiver page, pagerduty: accepted", "receiver page, slack #openclaw: accepted")
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := slices.Sorted(slices.Values(s.paths)); !slices.Equal(got, []string{"/pagerduty", "/pagerduty", "/slack", "/slack"}) {
		t.Errorf("the calls are %q", got)
	}
}

func TestAPageThatDoesNotArriveIsAnError(t *testing.T) {
	for _, key := range []string{"", "revoked-key"} {
		s := start(t, key, "")
		s.connectPrometheus()
		s.send("has not reached pagerduty;", "pagerduty: FAILED", "slack #openclaw: accepted")
	}

	s := start(t, "key", "")
	s.post("silences", fmt.Sprintf(`{"matchers": [{"name": "severity", "value": "critical", "isRegex": false}],
		"startsAt": "2001-01-01T00:00:00Z", "endsAt": %q, "createdBy": "a", "comment": "b"}`, time.Now().Add(time.Hour).Format(time.RFC3339)))
	s.send("held back by the silence")

	s = start(t, "key", `|    pagerduty_configs:\n(      .*\n)+    slack_configs: .*\n`)
	s.send("its receiver page has no integration")

	s = start(t, "key", `|    - matchers: \[severity = critical]\n.*\n`)
	s.send("like a warning")
}

func TestAnotherProgramGetsNoAlert(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Error("it gets", r.Method)
		}
		io.WriteString(w, "prometheus_build_info 1\n")
	}))
	defer server.Close()
	if err := Send(t.Context(), Config{Address: server.Listener.Addr().String()}, io.Discard); !strings.Contains(fmt.Sprint(err), "is not an Alertmanager") {
		t.Error(err)
	}
}
