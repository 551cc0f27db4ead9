package process_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/tier"
)

// checklist returns the sh blocks in a section of the page.
func checklist(t *testing.T, heading string) (scripts []string) {
	page, err := os.ReadFile("../../cmd/openclaw-edge/docs/operations/deploy.md")
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		scripts = append(scripts, m[1])
	}
	if len(scripts) == 0 {
		t.Fatalf("no commands under %q: %v", heading, err)
	}
	return scripts
}

func TestTheChecklistHasAtMost20Commands(t *testing.T) {
	commands, times := 0, 1
	for line := range strings.Lines(strings.Join(checklist(t, "Set up a production cluster"), "")) {
		switch {
		case strings.HasPrefix(line, "for "):
			times = strings.Count(line, ".example")
		case line == "done\n":
			times = 1
		case !strings.HasSuffix(line, "\\\n"):
			commands += times * (1 + strings.Count(line, "&&") + strings.Count(line, ";"))
		}
	}
	t.Log(commands, "commands")
	if commands > 20 {
		t.Error("too many")
	}
}

// The page's commands run unchanged, and so do the alerts' timers, which take minutes.
func TestTheChecklist(t *testing.T) {
	tier.Full(t)
	if exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import aiohttp").Run() != nil {
		tier.Missing(t, "Python's aiohttp is not installed")
	}
	f := newFleet(t)
	steps := checklist(t, "Set up a production cluster")
	verify := len(steps) - 1
	for _, step := range steps[:verify] {
		f.run(step)
	}
	f.awaitNodes(3)
	f.run(steps[verify], `"allowed":true`, "KV (primary) works", "Redis (fallback) works")
	f.run("curl -s --cacert production/ca.pem -w '%{http_code}' -X POST https://edge-2.example:8080/v1/take/load/a", "401")
	f.connectClients()

	f.Cut(2, 0)
	f.Cut(2, 1)
	const failover = "curl -s --cacert production/ca.pem https://edge-%d.example:9100/metrics | grep ^openclaw_failover_active"
	f.await(fmt.Sprintf(failover, 3), " 1")
	f.run(fmt.Sprintf(failover, 1), " 0")
	f.eventually(func() error {
		if !regexp.MustCompile(`your-pagerduty-key.*"summary":"[^"]*\bap\b`).MatchString(f.pages.String()) {
			return fmt.Errorf("no page names the region: %s", &f.pages)
		}
		return nil
	})
	f.Heal()
	f.await(fmt.Sprintf(failover, 3), " 0")
	f.awaitNodes(3)

	defer f.load()()
	f.follow(checklist(t, "Add and remove nodes")[0])
	f.awaitNodes(4)
	f.await("curl -s monitor.example:9093/api/v2/receivers", "failover-edge-4.example")
	f.connectClients()

	f.run("cp -r production before")
	f.run(strings.Replace(checklist(t, "Renew the certificates")[0], "; do", " edge-4.example; do", 1))
	for _, host := range fleetHosts[:4] {
		f.run(fmt.Sprintf("! cmp {before,production}/%s/edge.pem", host))
		f.await(fmt.Sprintf("openssl s_client -connect %s:8080 | openssl x509 | cmp - production/%[1]s/edge.pem", host))
	}
	f.run("cmp {before,production}/ca.pem")
	f.connectClients()

	f.follow("openclaw-edge init production --remove edge-4.example")
	f.awaitNodes(3)
}

// follow runs init, and the commands that it prints. It leaves the verification to awaitNodes.
func (f *fleet) follow(script string) {
	printed, _, _ := strings.Cut(f.run(script), "Verify")
	for _, line := range regexp.MustCompile(`(?m)^  (rsync|ssh) .*`).FindAllString(printed, -1) {
		f.run(strings.ReplaceAll(line, "MONITOR", "monitor.example"))
	}
}

// awaitNodes waits until Prometheus scrapes exactly so many nodes, and each is ready and finds nothing wrong.
func (f *fleet) awaitNodes(count int) {
	f.t.Helper()
	f.await(`curl -s monitor.example:9090/api/v1/query -d 'query=sum(up{job="openclaw"})'`, fmt.Sprintf(`,"%d"]`, count))
	for _, host := range fleetHosts[:count] {
		f.await("ssh "+host+" 'openclaw-edge health --ready && openclaw-edge status && openclaw-edge members'", fmt.Sprintf("%d voters; gossip.voters is %[1]d", count))
	}
}

// connectClients takes from every node in JavaScript, and in Python with the strict verification that is the default since 3.13.
func (f *fleet) connectClients() {
	clients, err := filepath.Abs("../../node/client")
	f.must(err)
	_, err = f.try(fmt.Sprintf(`set -a; . production/client.env; clients=%q
NODE_EXTRA_CA_CERTS=production/ca.pem node --input-type=module -e '
const { Client } = await import(process.env.clients + "/js/src/index.js");
for (const url of process.env.OPENCLAW_URLS.split(",")) {
  const result = await new Client({ nodes: [url], onFailure: "closed", timeout: 30000 }).take("load", "js");
  if (!result.allowed) throw new Error(JSON.stringify(result));
}'
PYTHONPATH=$clients/python/src /usr/bin/python3 -B -c '
import os, ssl, openclaw_edge
tls = ssl.create_default_context(cafile="production/ca.pem")
tls.verify_flags |= ssl.VERIFY_X509_STRICT
for url in os.environ["OPENCLAW_URLS"].split(","):
    assert openclaw_edge.Client(url, on_failure="closed", timeout=30, tls=tls).take("load", "python").allowed
'`, clients))
	f.must(err)
}

// load takes from each node with the Go client, on a new connection each time, until stop. No take may fail.
func (f *fleet) load() (stop func()) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(f.run("cat production/ca.pem")))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, _ := strings.Cut(address, ":")
		return new(net.Dialer).DialContext(ctx, network, f.Machine(slices.Index(fleetHosts, host)).Addr+":"+port)
	}
	token, urls, _ := strings.Cut(f.run(`. production/client.env; printf %s "$OPENCLAW_API_TOKEN $OPENCLAW_URLS"`), " ")
	ctx, cancel := context.WithCancel(f.t.Context())
	var callers sync.WaitGroup
	for url := range strings.SplitSeq(urls, ",") {
		c, err := client.New(client.Config{Nodes: []string{url}, OnFailure: client.FailClosed, Token: token, Transport: transport, Timeout: 30 * time.Second})
		f.must(err)
		callers.Go(func() {
			takes := 0
			for ; ctx.Err() == nil; takes++ {
				if result, err := c.Take(f.t.Context(), "load", "go", 1); err != nil || !result.Allowed {
					f.t.Errorf("%s: %+v, %v", url, result, err)
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
			f.t.Logf("%s: %d takes", url, takes)
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}
