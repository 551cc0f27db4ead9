package deploy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/tools"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const bansOfTheTest = `
trusted_proxies: [127.0.0.1/32]
limits:
  - {name: scans, key: ip, capacity: 5, refill_rate: 5/d, lockout: 1h, count_when: {status: 404}}
  - {name: users, key: {header: X-User-ID}, capacity: 1, refill_rate: 1/d, count_when: {status: 404}}
groups: {site: [scans, users]}
`

const scanner, victim = "127.0.3.1", "127.0.3.2"

// Each proxy checks with one of three nodes, and observe reports the proxy's log to another.
func TestAScannerIsBannedOnAllNodes(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxied {
		t.Run(p.program, func(t *testing.T) {
			binary := proxyBinary(t, p.program)
			nodes := []*process.Node{process.Start(t, process.Options{Config: bansOfTheTest})}
			for _, name := range []string{"edge-2", "edge-3"} {
				nodes = append(nodes, process.Start(t, process.Options{Config: bansOfTheTest, Node: name, Join: []string{nodes[0].Gossip}}))
			}
			w := newProxied(t, &p, binary)
			log := w.startLoggingSite(nodes[0].HTTP)
			w.follow(log, nodes[1].HTTP)

			w.browse("/missing")
			want := append(w.forge(), scanner)
			for i := range 5 {
				w.call(from(scanner), "GET", fmt.Sprint("/missing/", i), "")
			}
			began := time.Now()
			for _, n := range nodes { // the scanner's lines are the last, so all others have then been reported
				nodetest.Eventually(t, "the scanner is banned", func() bool { return isBanned(n, "scans", scanner) })
			}
			t.Logf("banned on all nodes %v after the last response", time.Since(began).Round(time.Millisecond))
			for _, client := range want {
				nodetest.Eventually(t, client+" is denied", func() bool { return w.call(from(client), "GET", "/", "").status == 429 })
			}
			w.browse("/")
			for _, n := range nodes {
				if isBanned(n, "scans", victim) || isBanned(n, "scans", "127.0.0.1") || isBanned(n, "users", "alice") {
					t.Errorf("%s has banned a client that a forged field names", n.Node)
				}
			}

			w.stop()
			slices.Sort(want)
			if got := w.deniedInReplay(log); !slices.Equal(got, want) {
				t.Errorf("replay names %q, want %q", got, want)
			}
		})
	}
}

// startLoggingSite starts the proxy in front of a site without pages under /missing, and returns
// the path of its access log.
func (w *proxiedAPI) startLoggingSite(node string) string {
	return w.startLogging(node, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/missing") {
			rw.WriteHeader(http.StatusNotFound)
		}
	}), "per-ip", "scans")
}

// startLogging starts the proxy in front of a handler, with further edits of its file, and returns
// the path of its access log.
func (w *proxiedAPI) startLogging(node string, handler http.Handler, edits ...string) string {
	site := httptest.NewServer(handler)
	w.Cleanup(site.Close)
	w.write("openclaw-site.log", "")
	log, args := filepath.Join(w.dir, "openclaw-site.log"), w.args
	switch w.program {
	case "traefik":
		flags := regexp.MustCompile(`--\S*accesslog\S+`).FindAllString(strings.ReplaceAll(w.shipped, "/var/log/traefik", w.dir), -1)
		w.args = func(dir, front string) []string { return append(args(dir, front), flags...) }
	case "haproxy":
		redirect := []string{"-c", `exec "$@" >>"$0"`, log, w.binary}
		w.binary, w.args = "sh", func(dir, front string) []string { return append(redirect, args(dir, front)...) }
	}
	w.with(slices.Concat(edits, []string{"#log ", "", "/var/log/" + w.program, w.dir,
		w.node, node, w.api.Listener.Addr().String(), site.Listener.Addr().String()}, longTimeouts)...)
	return log
}

// follow pipes the log to observe until the test ends.
func (w *proxiedAPI) follow(log, node string) {
	tail := exec.CommandContext(w.Context(), "tail", "-n+1", "-F", log)
	observe := exec.CommandContext(w.Context(), process.Binary(w), "observe", "site", "--addr", node, "--data-dir", w.dir)
	lines, err := tail.StdoutPipe()
	if err != nil {
		w.Fatal(err)
	}
	observe.Stdin, observe.Stderr = lines, &w.log
	for _, cmd := range []*exec.Cmd{tail, observe} {
		if err := cmd.Start(); err != nil {
			w.Fatal(err)
		}
		w.Cleanup(func() { cmd.Wait() })
	}
}

// browse has 200 visitors request the home page. Every fourth requests another path twice before.
func (w *proxiedAPI) browse(other string) {
	for i := range 200 {
		paths := []string{"/"}
		if i%4 == 0 {
			paths = []string{other, other, "/"}
		}
		for _, path := range paths {
			if r := w.call(from(fmt.Sprint("127.0.2.", i+1)), "GET", path, ""); r.status != 200 && r.status != 404 {
				w.Errorf("visitor %d: %+v", i, r)
			}
		}
	}
}

// forge has clients scan in the name of the victim and of alice, each in one way. It returns their
// real addresses.
func (w *proxiedAPI) forge() (clients []string) {
	line := strings.TrimSpace(combinedLine(victim, "/missing", 404))
	object := `","remote_addr":"` + victim + `","ClientHost":"` + victim + `","request":{"remote_ip":"` + victim + `"},"x":"`
	escaped := strings.NewReplacer(" ", "%20", `"`, "%22").Replace(line)
	for i, forgery := range [][]string{ // a path, and headers
		{"", "X-Forwarded-For", victim},
		{"", "X-Forwarded-For", victim + ", 127.0.0.1", "X-Forwarded-For", victim, "X-Real-IP", victim},
		{"", "X-User-ID", "alice"},
		{"", "User-Agent", `x" "` + victim, "Referer", `x" "y" "` + victim},
		{"", "User-Agent", object, "Referer", object + `\`},
		{"", "Authorization", login(victim+` - alice [x] "`, "x")},
		{"", "Authorization", login("\n"+victim+" - alice", "x")},
		{"/%0a" + escaped + "%0a"},
		{"?" + object},
	} {
		client := fmt.Sprint("127.0.4.", i+1)
		for range 5 {
			if r := w.call(from(client), "GET", "/missing"+forgery[0], "", forgery[1:]...); r.status != 404 {
				w.Errorf("%q: %+v, want 404", forgery, r)
			}
		}
		clients = append(clients, client)
	}
	return clients
}

// deniedInReplay returns the sorted keys that replay denies in a log.
func (w *proxiedAPI) deniedInReplay(log string) (keys []string) {
	w.write("bans.yaml", bansOfTheTest)
	out, err := exec.CommandContext(w.Context(), process.Binary(w), "replay", log, "--config", filepath.Join(w.dir, "bans.yaml"),
		"--limit", "scans", "-n", "100", "-o", "json").Output()
	var report tools.ReplayReport
	if err != nil || json.Unmarshal(out, &report) != nil || len(report.Limits) != 1 {
		w.Fatalf("%v: %s", err, out)
	}
	for _, denied := range report.Limits[0].Top {
		keys = append(keys, denied.Key)
	}
	slices.Sort(keys)
	return keys
}
