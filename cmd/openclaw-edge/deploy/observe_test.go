package deploy_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

const observeToken = "observers-0123456789"

func observeCommand(t testing.TB, address string, args ...string) *exec.Cmd {
	tier.Integration(t)
	binary := process.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary, append([]string{"observe", "--addr", address, "--data-dir", t.TempDir()}, args...)...)
	cmd.Env = []string{"OPENCLAW_API_TOKEN=" + observeToken}
	return cmd
}

func startObserved(t testing.TB, limits string) *process.Node {
	tier.Integration(t)
	return process.Start(t, process.Options{Config: "api: {token_env: OPENCLAW_API_TOKEN}\nlimits: [" + limits + "]", Env: []string{"OPENCLAW_API_TOKEN=" + observeToken}})
}

func combinedLine(client, target string, status int) string {
	const agent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0.0.0 Safari/537.36"
	return fmt.Sprintf("%s - - [%s] \"GET %s HTTP/1.1\" %d 512 \"https://example.com/\" %q\n", client, time.Now().Format("02/Jan/2006:15:04:05 -0700"), target, status, agent)
}

func isBanned(n *process.Node, limit, client string) bool {
	status, _, _ := n.Do("POST", "/v1/take/"+limit+"/"+client, "")
	return status == http.StatusTooManyRequests
}

const guessLimit = `{name: guesses, key: ip, capacity: 1, refill_rate: 1/d, count_when: {path: /login, status: 401}}`

func TestObserveExitsOnMistakes(t *testing.T) {
	n := startObserved(t, guessLimit)
	wrongPath := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			io.WriteString(w, "{}")
			return
		}
		api.Problem{Status: 404, Code: api.CodeNoRoute, Detail: "nothing is at this path"}.Write(w)
	}))
	defer wrongPath.Close()
	wrongToken := observeCommand(t, n.HTTP, "guesses")
	wrongToken.Env = []string{"OPENCLAW_API_TOKEN=wrong"}
	for want, cmd := range map[string]*exec.Cmd{
		"rejected the token":      wrongToken,
		`Did you mean "guesses"?`: observeCommand(t, n.HTTP, "gueses"),
		"check that --addr":       observeCommand(t, wrongPath.URL, "guesses"),
	} {
		if _, err := cmd.StdinPipe(); err != nil { // it stays open
			t.Fatal(err)
		}
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
			t.Errorf("%v, want 1 and %s: %s", cmd.ProcessState, want, out)
		}
	}
}

// A node without a config learns its limits from its peers, so an unknown name is no mistake until
// the node is ready.
func TestObserveOutlivesAStartingNodeAndEndsOnSIGTERM(t *testing.T) {
	var isReady, hasReport atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case isReady.Load():
			hasReport.CompareAndSwap(false, strings.Contains(string(body), "203.0.113.7"))
			io.WriteString(w, `{"limits":[{"limit":"scans","statuses":["404"],"key_attributes":["peer"]}]}`)
		case r.URL.Path == "/readyz":
			api.Problem{Status: 503, Detail: "starting"}.Write(w)
		default:
			api.Problem{Status: 404, Detail: "unknown limit"}.Write(w)
		}
	}))
	defer node.Close()
	var errs program.Output
	cmd := observeCommand(t, node.URL, "scans")
	cmd.Stderr = &errs
	log, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	nodetest.Eventually(t, "a warning", func() bool { return strings.Contains(errs.String(), "starting") })
	isReady.Store(true)
	io.WriteString(log, combinedLine("203.0.113.7", "/", 404))
	nodetest.Eventually(t, "the report", hasReport.Load)
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v: %s", err, errs.String())
	}
}

func TestOversizedRequestsDoNotEscapeObserve(t *testing.T) {
	n := startObserved(t, guessLimit)
	forged := strings.Repeat("198.51.100.1, ", 5000)
	cmd := observeCommand(t, n.HTTP, "guesses")
	cmd.Stdin = strings.NewReader(combinedLine("203.0.113.1", "/"+strings.Repeat("a/../", 20_000)+"login", 401) +
		strings.TrimSpace(combinedLine("127.0.0.1", "/login", 401)) + ` "` + forged + "203.0.113.2\"\n" +
		combinedLine("203.0.113.3", "/login", 401) + combinedLine("203.0.113.4", "/other", 401))
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "detected format: common or combined\n" {
		t.Fatalf("%v: %s", err, out)
	}
	for client, want := range map[string]bool{"203.0.113.1": true, "203.0.113.2": true, "203.0.113.3": true, "203.0.113.4": false, "198.51.100.1": false} {
		if got := isBanned(n, "guesses", client); got != want {
			t.Errorf("%s: banned = %v, want %v", client, got, want)
		}
	}
}

// observeUnit returns the unit's command as systemd would run it, without its sandbox.
func observeUnit(ctx context.Context, t *testing.T, n *process.Node, log string) *exec.Cmd {
	script := regexp.MustCompile(`(?m)^ExecStart=/bin/bash -c '(.*)' observe %i \$FLAGS$`).FindStringSubmatch(deployed(t, "openclaw-edge-observe@.service"))
	if script == nil {
		t.Fatal("the unit has another command")
	}
	command := strings.NewReplacer("$$", "$", "/usr/bin/openclaw-edge", process.Binary(t)).Replace(script[1])
	cmd := exec.CommandContext(ctx, "bash", "-c", command, "observe", "guesses", "--addr", n.HTTP)
	cmd.Env = append(os.Environ(), "LOG="+log, "OPENCLAW_API_TOKEN="+observeToken)
	return cmd
}

func TestTheObserveUnitFailsOnAnUnreadableLog(t *testing.T) {
	n := startObserved(t, guessLimit)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, log := range []string{filepath.Join(t.TempDir(), "missing.log"), t.TempDir()} { // even root cannot read these
		cmd := observeUnit(ctx, t, n, log)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), log) {
			t.Errorf("%v, want 1 and %s: %s", cmd.ProcessState, log, out)
		}
	}
}

func TestTheObserveUnitFollowsItsLog(t *testing.T) {
	n := startObserved(t, guessLimit)
	log, err := os.Create(filepath.Join(t.TempDir(), "my site.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := observeUnit(context.WithoutCancel(t.Context()), t, n, log.Name())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM) // tail ends when its pipe is closed
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	nodetest.Eventually(t, "the ban", func() bool {
		log.WriteString(combinedLine("203.0.113.7", "/login", 401))
		return isBanned(n, "guesses", "203.0.113.7")
	})
}

// BenchmarkObserve gives the same log to observe and to fail2ban-regex, and reports lines per
// second of each program's CPU time.
func BenchmarkObserve(b *testing.B) {
	const lines = 300_000
	fail2ban, err := exec.LookPath("fail2ban-regex")
	if err != nil {
		b.Skipf("%v; apt-get install fail2ban", err)
	}
	for _, percent := range []int{5, 100} {
		b.Run(fmt.Sprintf("%d%% reported", percent), func(b *testing.B) {
			n := startObserved(b, `{name: scans, key: ip, capacity: 1000, refill_rate: 1/d, count_when: {status: 404}}`)
			var log strings.Builder
			random, missing := rand.New(rand.NewPCG(1, 2)), 0
			for i := range lines {
				status := 200
				if i%100 < percent {
					status = 404
					missing++
				}
				log.WriteString(combinedLine(fmt.Sprintf("198.18.%d.%d", random.IntN(40), random.IntN(250)), fmt.Sprint("/articles/", i), status))
			}
			path := filepath.Join(b.TempDir(), "site.log")
			if err := os.WriteFile(path, []byte(log.String()), 0o600); err != nil {
				b.Fatal(err)
			}

			const cpu = "process_cpu_seconds_total"
			ours, before := observeCommand(b, n.HTTP, "scans"), n.Metric(cpu)
			ours.Stdin = strings.NewReader(log.String())
			if out, err := ours.CombinedOutput(); err != nil || string(out) != "detected format: common or combined\n" {
				b.Fatalf("%v: %s", err, out)
			}
			node := n.Metric(cpu) - before
			if counted := n.Metric(`openclaw_token_bucket_counted_total{bucket="scans"}`); counted != float64(missing) {
				b.Fatalf("the node counted %v of %d", counted, missing)
			}

			theirs := exec.Command(fail2ban, "--usedns=no", "--print-no-missed", "--datepattern", `^[^\[]*\[({DATE})`, path, `^<ADDR> \S+ \S+ \[\] "[^"]*" 404 `)
			if out, err := theirs.CombinedOutput(); err != nil || !strings.Contains(string(out), fmt.Sprintf(" %d matched", missing)) {
				b.Fatalf("%v: %s", err, out)
			}
			seconds := func(c *exec.Cmd) float64 { return (c.ProcessState.UserTime() + c.ProcessState.SystemTime()).Seconds() }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(lines/seconds(ours), "observe-lines/s")
			b.ReportMetric(lines/(seconds(ours)+node), "with-node-lines/s")
			b.ReportMetric(lines/seconds(theirs), "fail2ban-lines/s")
		})
	}
}
