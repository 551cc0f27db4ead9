package production_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/tier"
)

// checklist returns the sh blocks in a section of the page.
func checklist(t *testing.T, heading string) []string {
	return commandsUnder(t, manual(t, "operations/deploy.md"), heading)
}

// commandsUnder returns the sh blocks between a heading and the next one.
func commandsUnder(t *testing.T, page, heading string) (scripts []string) {
	_, section, _ := strings.Cut(page, "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		scripts = append(scripts, m[1])
	}
	if len(scripts) == 0 {
		t.Fatalf("no commands under %q", heading)
	}
	return scripts
}

// slackExample is the checklist's placeholder.
const slackExample = "https://hooks.slack.com/services/your-webhook"

func TestTheChecklistCoversEveryIntegration(t *testing.T) {
	_, integrations, _ := strings.Cut(read(t, checkout(t), "README.md"), "\n## Integrations\n")
	integrations, _, _ = strings.Cut(integrations, "\n## ")
	_, callers, _ := strings.Cut(manual(t, "operations/deploy.md"), "\n| Caller |")
	callers, _, _ = strings.Cut(callers, "\n\n")
	pages := regexp.MustCompile(`docs(/\S+\.md)`).FindAllStringSubmatch(integrations, -1)
	if len(pages) == 0 {
		t.Fatal("the README lists no integrations")
	}
	for _, page := range pages {
		if !strings.Contains(callers, page[1]) {
			t.Errorf("the checklist's table of callers has no row that links to %s", page[0])
		}
	}
}

// fleet is the reader's machines.
type fleet struct {
	*production.Cluster
	t *testing.T
}

// fleetHosts are the nodes, with the one that the checklist adds.
var fleetHosts = append(slices.Clone(production.Nodes), "edge-4.example")

// The guide's commands run unchanged, and so do the alerts' timers, which take minutes. Then the
// cluster grows, renews its certificates and shrinks.
func TestTheChecklist(t *testing.T) {
	tier.Full(t)
	if exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import aiohttp").Run() != nil {
		tier.Missing(t, "Python's aiohttp is not installed")
	}
	for _, tool := range []string{"openssl", "node", "nft"} {
		tier.Tool(t, tool)
	}
	f := &fleet{production.Boot(t, production.Options{Stores: true, Monitoring: true}), t}
	f.followGuide()
	f.Run(`sed -i -e 's/^version: 3/version: 4/' -e '/^limits:/a\  - {name: load, capacity: 1000000, refill_rate: 1000}' production/edge-1.example/edge.yaml
		openclaw-edge init production; production/deploy.sh`)
	f.awaitNodes(3)
	f.Run("curl -s --cacert production/ca.pem -w '%{http_code}' -X POST https://edge-2.example:8080/v1/take/load/a", "401")
	f.connectClients()

	maintenance := manual(t, "operations/maintain.md")
	defer f.load()()
	f.Run(commandsUnder(t, maintenance, "Add and remove nodes")[0])
	f.awaitNodes(4)
	f.Await("curl -s monitor.example:9093/api/v2/receivers", "failover-edge-4.example")
	f.connectClients()

	f.Run("cp -r production before")
	f.Run(commandsUnder(t, maintenance, "Renew the certificates")[0])
	for _, host := range fleetHosts {
		f.Run(fmt.Sprintf("! cmp {before,production}/%s/edge.pem", host))
		f.Await(fmt.Sprintf("openssl s_client -connect %s:8080 | openssl x509 | cmp - production/%[1]s/edge.pem", host))
	}
	f.Run("cmp {before,production}/ca.pem")
	f.connectClients()

	f.Run("openclaw-edge init production --remove edge-4.example; production/deploy.sh")
	f.awaitNodes(3)
}

// awaitNodes waits until Prometheus scrapes exactly so many nodes, and each is ready and finds
// nothing wrong.
func (f *fleet) awaitNodes(count int) {
	f.t.Helper()
	f.Await(`curl -s monitor.example:9090/api/v1/query -d 'query=sum(up{job="openclaw"})'`, fmt.Sprintf(`,"%d"]`, count))
	for _, host := range fleetHosts[:count] {
		f.Await("ssh "+host+" 'openclaw-edge health --ready && openclaw-edge status && openclaw-edge members'", fmt.Sprintf("%d voters; gossip.voters is %[1]d", count))
	}
}

// connectClients takes from every node in JavaScript, and in Python with the strict verification
// that is the default since 3.13.
func (f *fleet) connectClients() {
	f.Run(fmt.Sprintf(`set -a; . production/client.env; clients=%q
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
'`, filepath.Join(checkout(f.t), "node/client")))
}

// load takes from each node with the Go client, on a new connection each time, until stop. No take
// may fail.
func (f *fleet) load() (stop func()) {
	a := accessFromLaptop(f.Cluster)
	ctx, cancel := context.WithCancel(f.t.Context())
	var callers sync.WaitGroup
	for _, url := range a.urls {
		c, err := client.New(client.Config{Nodes: []string{url}, OnFailure: client.FailClosed, Token: a.token, Transport: a.transport, Timeout: 30 * time.Second})
		must(f.t, err)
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
