package production

import (
	"embed"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/cgroup"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// Nodes are the machines on which Start runs a node. The first is in the callers' region.
var Nodes = []string{"edge-1.example", "edge-2.example", "edge-3.example"}

// Spares are further machines, on which Start runs no node.
var Spares = []string{"edge-4.example", "edge-5.example", "edge-6.example"}

// SlackURL is the webhook of the imitation of Slack.
const SlackURL = "http://cloud.example/slack"

// Options describe a cluster. The zero value is three nodes of this module's binary with init's
// config, and no distance between them.
type Options struct {
	RoundTrip  time.Duration // between any two regions
	Binary     string        // openclaw-edge on all machines; "" builds this module's
	Callers    []string      // the names of further machines in the first region, which become the nodes' trusted_proxies
	Stores     bool          // adds Redis with TLS, and an imitation of Cloudflare KV
	Monitoring bool          // adds Prometheus and Alertmanager on monitor.example, and imitations of PagerDuty and Slack
	Memory     int           // bytes for each node, as the limit of a cgroup, or else as --max-memory; 0 is the machine's memory

	Flags       string   // added to the first init
	Edit        string   // a sed script for the edge.yaml that init writes
	Environment []string // NAME=VALUE, added to each node's environment
}

// Cluster is a set of machines that end with the test. A method that cannot do its work fails the
// test, so only Try, Dial, Pages and Messages may be called from other goroutines than the test's.
type Cluster struct {
	Dir string // where scripts run; the files of init are in Dir/production

	t        testing.TB
	edit     string
	machines map[string]*machine // by name; constant after Boot
	network  network
	pages    program.Output
	messages program.Output
}

//go:embed standins
var standins embed.FS

// Start boots the machines, deploys the files of init with its deploy.sh, and waits until all nodes
// are ready.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := Boot(t, o)
	update := quote(process.Binary(t)) + " init production"
	create := update + " eu=edge-1.example us=edge-2.example ap=edge-3.example " + o.Flags
	if o.Stores {
		create = "CF_API_TOKEN=your-kv-token REDIS_PASSWORD=your-redis-password " + create +
			" --kv-account your-account-id --kv-namespace your-namespace-id --redis-url rediss://redis.example:6379"
	}
	if o.Monitoring {
		create += " --monitor monitor.example"
	}
	c.Run(create)
	proxies := []string{"127.0.0.1"}
	for _, name := range o.Callers {
		proxies = append(proxies, c.Addr(name))
	}
	for _, line := range o.Environment {
		c.Run(fmt.Sprintf("echo %s | tee -a production/*/environment", quote(line)))
	}
	c.Run(fmt.Sprintf(`sed -i 's/^# trusted_proxies:.*/trusted_proxies: [%s]/' production/edge-1.example/edge.yaml
		nano production/edge-1.example/edge.yaml
		%s
		printf %%s your-pagerduty-key > production/monitoring/secrets/pagerduty_key
		printf %%s %s > production/monitoring/secrets/slack_url`, strings.Join(proxies, ", "), update, SlackURL))
	c.Run("production/deploy.sh")
	return c
}

// Boot returns what a reader of the checklist starts with: machines that have the packages, and no
// files of init. Of the options, it ignores Flags and Environment. The command nano applies Edit.
func Boot(t testing.TB, o Options) *Cluster {
	t.Helper()
	for _, tool := range []string{"ip", "rsync", "curl", "nsenter", "setpriv"} {
		tier.Tool(t, tool)
	}
	if o.Binary == "" {
		o.Binary = process.Binary(t)
	}
	c := &Cluster{t: t, edit: o.Edit, machines: map[string]*machine{}}
	c.makeDir()
	c.install(o.Binary, "bin/openclaw-edge")
	if o.Memory > 0 {
		c.limitMemory(o.Memory)
	}
	local := slices.Concat([]string{Nodes[0], "laptop"}, o.Callers)
	if o.Stores {
		tier.Tool(t, "redis-server")
		c.host(tier.Tool(t, "openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=redis",
			"-addext", "subjectAltName=DNS:redis.example", "-keyout", "redis.key", "-out", "redis.pem")
		local = append(local, "redis.example")
	}
	if o.Monitoring {
		c.install(tier.Tool(t, "prometheus"), "bin/prometheus")
		c.install(tier.Tool(t, "alertmanager", "prometheus-alertmanager"), "bin/alertmanager")
		local = append(local, "monitor.example")
	}
	if o.Stores || o.Monitoring {
		local = append(local, "cloud.example")
	}
	c.bootRegions(o.RoundTrip, local, Nodes[1:2], Nodes[2:], Spares)
	c.startServices()
	return c
}

// makeDir makes Dir, with the stand-ins. If the test fails, the end of every service's log is printed.
func (c *Cluster) makeDir() {
	var err error
	c.Dir, err = os.MkdirTemp("/tmp", "production-") // unprivileged users cannot enter t.TempDir
	c.must(err)
	c.t.Cleanup(func() {
		if c.t.Failed() {
			logs, _ := c.command("sh", "-c", "tail -n 20 */run/*.log").CombinedOutput()
			c.t.Logf("%s", logs)
		}
		c.must(os.RemoveAll(c.Dir))
	})
	scripts, err := fs.Sub(standins, "standins")
	c.must(err)
	c.must(os.CopyFS(filepath.Join(c.Dir, "bin"), scripts))
	c.host("chmod", "-R", "755", ".")
}

// limitMemory writes the script that systemctl runs before it starts a node. Call it before the
// machines boot, so that the cgroups outlast them.
func (c *Cluster) limitMemory(bytes int) {
	for _, host := range slices.Concat(Nodes, Spares) {
		script, ok := cgroup.WithMemory(c.t, bytes)
		if !ok {
			script = fmt.Sprint("OPENCLAW_MAX_MEMORY=", bytes)
		}
		run := filepath.Join(c.Dir, host, "run")
		c.must(os.MkdirAll(run, 0o755))
		c.must(os.WriteFile(filepath.Join(run, "limit-memory"), []byte(script), 0o644))
	}
}

// startServices starts the stores and the monitoring, if they have machines.
func (c *Cluster) startServices() {
	if c.machines["cloud.example"] != nil {
		mux := http.NewServeMux()
		mux.Handle("/", kv.New(kv.Config{Account: "your-account-id", Namespace: "your-namespace-id", Token: "your-kv-token"}))
		mux.HandleFunc("/pagerduty", func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&c.pages, r.Body) })
		mux.HandleFunc("/slack", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(&c.messages, r.Body)
			_, _ = io.WriteString(w, "ok")
		})
		c.Serve("cloud.example", "0.0.0.0:80", mux)
	}
	if c.machines["redis.example"] != nil {
		c.Run("ssh redis.example systemctl start redis")
	}
	if c.machines["monitor.example"] != nil {
		c.Run("ssh monitor.example systemctl start monitoring")
		c.Await("curl -fs monitor.example:9090/-/ready; curl -fs monitor.example:9093/-/ready")
	}
}

// Pages returns everything that PagerDuty has received.
func (c *Cluster) Pages() string { return c.pages.String() }

// Messages returns everything that Slack has received.
func (c *Cluster) Messages() string { return c.messages.String() }

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
