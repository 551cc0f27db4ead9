package production_test

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/tier"
)

// life is a cluster whose operator follows the manual.
type life struct {
	*fleet
	callers *customers
}

// A cluster of the last release is upgraded, rotates its secrets, refreshes a list, replaces its CA
// and recovers its directory. No request through nginx or the Go client fails, and usage equals the
// ledger. A warning reaches Slack, and nobody is paged.
func TestTheClusterServesForItsWholeLife(t *testing.T) {
	tier.Full(t)
	for _, tool := range []string{"nginx", "jq"} {
		tier.Tool(t, tool)
	}
	o := production.Options{RoundTrip: distance, Callers: []string{"nginx"}, Stores: true, Monitoring: true, Memory: 256 << 20}
	l := &life{fleet: &fleet{production.Boot(t, o), t}}
	l.setUp()
	l.callers = newCustomers(l.fleet)
	defer l.callers.stop()
	for _, s := range []stage{
		{name: "upgrade", run: l.upgrade},
		{name: "a certificate nears its end", run: l.shortenCertificate}, // the next stages pass the time until its alert fires
		{name: "API token", run: l.rotateAPIToken},
		{name: "admin token", run: l.rotateAdminToken},
		{name: "gossip key", run: l.rotateGossipKey},
		{name: "store's password", run: l.rotatePassword},
		{name: "list", run: l.refreshList},
		{name: "warning and renewal", run: l.renew},
		{name: "new CA", run: l.replaceCA},
		{name: "step 1 in a new directory", run: l.repeatFirstStep},
		{name: "lost directory", run: l.recoverDirectory},
	} {
		l.callers.during(s)
	}
	l.callers.stop()
	l.callers.checkUsage()
	l.awaitNodes(len(production.Nodes))
	if pages := l.Pages(); pages != "" {
		t.Errorf("someone was paged: %s", pages)
	}
}

// lifeLimits is the edit of init's config. The quotas never reset, so their usage counts the decisions.
const lifeLimits = `s/name: per-ip /name: sample /
/^limits:/i networks: {crawlers: {file: crawlers.txt}}
/^limits:/i keys: {org: {header: X-Org}}
/^limits:/a\  - {name: per-ip, key: ip, capacity: 1000000, window: lifetime, unless: {ip: [crawlers]}}
/^limits:/a\  - {name: quota, key: org, capacity: 1000000, window: lifetime}
/^limits:/a\  - {name: strict, key: org, capacity: 1000000, window: lifetime, strict: true}
s/^# trusted_proxies:.*/trusted_proxies: [127.0.0.1, %s]/`

// setUp follows the checklist of the last release, with its binary. Afterward only the laptop has
// the new one.
func (l *life) setUp() {
	old := released.Binary(l.t, released.Last)
	for _, host := range production.Nodes {
		l.Install(host, old)
	}
	page := read(l.t, released.Source(l.t, released.Last), "cmd/openclaw-edge/docs/operations/deploy.md")
	steps := commandsUnder(l.t, page, "Set up a production cluster")
	prelude := fmt.Sprintf("PATH=%q:$PATH EDIT='%s'\n", filepath.Dir(old), fmt.Sprintf(lifeLimits, l.Addr("nginx")))
	l.Run(prelude + steps[0] + "echo 192.0.2.0/24 > production/edge-1.example/crawlers.txt")
	for _, step := range steps[1:4] {
		l.Run(prelude + strings.ReplaceAll(step, slackExample, production.SlackURL))
	}
	l.awaitNodes(len(production.Nodes))
}

// steps returns the sh blocks in a section of a page, which must have so many.
func (l *life) steps(page, heading string, count int) []string {
	l.t.Helper()
	steps := commandsUnder(l.t, manual(l.t, page), heading)
	if len(steps) != count {
		l.t.Fatalf("%s has %d blocks under %q; this test knows %d", page, len(steps), heading, count)
	}
	return steps
}

// deploy runs a script, and then init and deploy.sh unless the script does.
func (l *life) deploy(script string, want ...string) {
	l.t.Helper()
	if !strings.Contains(script, "openclaw-edge init") {
		script += "\nopenclaw-edge init production"
	}
	if !strings.Contains(script, "deploy.sh") {
		script += "\nproduction/deploy.sh"
	}
	l.Run(script, want...)
}

// onNodes runs a command on each node's machine.
func (l *life) onNodes(command string, want ...string) {
	l.t.Helper()
	for _, host := range production.Nodes {
		l.Run("ssh "+host+" "+command, want...)
	}
}

// checkDeployed compares a file on each node's machine with that in the directory.
func (l *life) checkDeployed(file string) {
	l.t.Helper()
	for _, host := range production.Nodes {
		l.Run(fmt.Sprintf("ssh %s cat /etc/openclaw-edge/%s | cmp - production/%[1]s/%s", host, file))
	}
}

func (l *life) upgrade() {
	l.Run("cd production/edge-1.example; openclaw-edge check --strict edge.yaml")
	// The machines share /usr with the test's own.
	replaceBinary := replace(l.t, l.steps("operations/upgrade.md", "Rolling upgrade", 1)[0], "/usr/bin/", "$FLEET/$host/bin/")
	l.Run("ssh "+nearest+" openclaw-edge members", "1 more may fail")
	for _, host := range production.Nodes {
		l.Run(fmt.Sprintf("ssh %s 'set -e; host=%[1]s; cd $FLEET/bin; %s'", host, replaceBinary))
		l.AwaitReady(host)
	}
	l.onNodes("openclaw-edge version", l.Run("openclaw-edge version"))

	rules := fmt.Sprintf("ssh monitor.example diff -r /etc/prometheus/rules %q", filepath.Join(checkout(l.t), "alerts/rules"))
	l.Run("! " + rules)
	loaded := "curl -fs monitor.example:9090/api/v1/rules | jq -c '[.data.groups[].rules[] | [.name, .query, .annotations]]'"
	before := l.Run(loaded, "OpenClaw")
	l.deploy("rm production/monitoring/rules/compatibility.yml # as the changelog says")
	l.Run(rules)
	l.Eventually(func() error {
		if l.Run(loaded, "OpenClaw") == before {
			return errors.New("the old rules are still loaded")
		}
		return nil
	})
}

func (l *life) refreshList() {
	const crawler = "198.51.100.7"
	l.Serve("cloud.example", "0.0.0.0:8000", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"prefixes": [{"ipv4Prefix": "%s/32"}, {"ipv6Prefix": "2001:db8::/64"}]}`, crawler)
	}))
	isCounted := func(host string) bool {
		return strings.Contains(l.Run(fmt.Sprintf(`. production/client.env
			ssh %s "curl -fsSi --cacert /etc/openclaw-edge/ca.pem -H 'Authorization: Bearer $OPENCLAW_API_TOKEN' -H 'X-Forwarded-For: %s' \
				--http1.1 https://127.0.0.1:8080/v1/check/per-ip" | tr A-Z a-z`, host, crawler), "http/1.1 20"), "\nratelimit:")
	}
	if !isCounted(nearest) {
		l.t.Error("the crawler is exempt before it is listed")
	}
	l.deploy("URL=http://cloud.example:8000 EDIT='s/^version: 1/version: 2/'\n" + l.steps("guides/limits.md", "Name address lists", 1)[0])
	l.checkDeployed("crawlers.txt")
	for _, host := range production.Nodes {
		if isCounted(host) {
			l.t.Errorf("%s still counts the crawler", host)
		}
	}
}

// repeatFirstStep is what an operator might try after losing the directory. Every machine must
// refuse those files.
func (l *life) repeatFirstStep() {
	const machines = `for host in edge-{1,2,3}.example monitor.example; do
		ssh $host 'cat /run/*.pid; find /etc/openclaw-edge /etc/prometheus -type f | sort | xargs -r sha256sum'
	done`
	before := l.Run(machines, "gossip.key", "alertmanager.yml")
	printed := l.Run("mkdir again; cd again\n" + checklist(l.t, "Set up a production cluster")[0])
	printed, _, _ = strings.Cut(strings.ReplaceAll(printed, "MONITOR", "monitor.example"), "Verify")
	refusals := 0
	for line := range strings.Lines(printed) {
		switch {
		case strings.HasPrefix(line, "  rsync "):
			l.Run("cd again;" + line)
		case strings.HasPrefix(line, "  ssh "):
			l.Run("!"+line, "nothing was installed")
			refusals++
		}
	}
	if after := l.Run(machines); after != before || refusals != len(production.Nodes)+1 {
		l.t.Errorf("%d machines have refused. Their processes and files were\n%s\nand are\n%s", refusals, before, after)
	}
}

// recoverDirectory also replaces the CA, whose key is lost. That shows that the machines accept the
// recovered directory.
func (l *life) recoverDirectory() {
	l.Run("mv production lost")
	l.deploy(l.steps("operations/maintain.md", "Recover a lost directory", 1)[0])
	l.Run("diff -r -x init.json -x install.sh -x deploy.sh -x 'ca.key*' lost production && rm -r lost")
	l.replaceCA()
}
