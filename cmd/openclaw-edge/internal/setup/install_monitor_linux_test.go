package setup

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// monitor is a machine with a real Prometheus and Alertmanager. As with Debian's units, a reload
// only sends SIGHUP.
type monitor struct {
	*machine
	prometheus, alertmanager *program.Program
}

// newMonitor also creates the directory. Alertmanager loads the given file of the machine.
func newMonitor(t *testing.T, routesFile string) *monitor {
	for _, tool := range []string{"curl", "promtool", "amtool"} {
		tier.Tool(t, tool)
	}
	m := &monitor{machine: newMachine(t)}
	for _, name := range []string{"bin/sleep", "etc/edge.yaml"} {
		must(t, os.Remove(m.root+"/"+name))
	}
	m.write("bin/install", "#!/bin/sh\nmkdir -p \"$6\"\n") // without the group
	m.write("bin/systemctl", "#!/bin/sh\nkill -HUP $(cat $MACHINE/$2.pid)\n")
	m.write("etc/prometheus.yml", "{}")
	m.write(routesFile, "{route: {receiver: nobody}, receivers: [{name: nobody}]}")
	start := func(unit, binary string, args ...string) *program.Program {
		m.write("bin/"+unit+".sh", fmt.Sprintf("#!/bin/sh\necho $$ >%s/%s.pid\nexec %s \"$@\"\n", m.root, unit, binary))
		p, err := program.Start(m.root+"/bin/"+unit+".sh", append(args, "--web.listen-address=127.0.0.1:0")...)
		must(t, err)
		t.Cleanup(p.Kill)
		return p
	}
	m.prometheus = start("prometheus", tier.Tool(t, "prometheus"), "--config.file="+m.root+"/etc/prometheus.yml", "--storage.tsdb.path="+t.TempDir())
	m.alertmanager = start("prometheus-alertmanager", tier.Tool(t, "alertmanager", "prometheus-alertmanager"),
		"--config.file="+m.root+"/"+routesFile, "--storage.path="+t.TempDir(), "--cluster.listen-address=")

	create(t, Options{Nodes: []string{"eu=127.0.0.1"}, Monitor: "m"})
	edit(t, "monitoring/prometheus.yml", "127.0.0.1:9100", m.prometheus.Addr) // no node runs
	edit(t, "monitoring/prometheus.yml", "127.0.0.1:9090", m.prometheus.Addr)
	edit(t, "monitoring/prometheus.yml", "127.0.0.1:9093", m.alertmanager.Addr)
	edit(t, "monitoring/alertmanager.yml", "\nglobal:\n", "\nglobal:\n  pagerduty_url: http://127.0.0.1:1\n")
	return m
}

// deploy runs init and install.sh, and expects those words. A failure must leave the files as they were.
func (m *monitor) deploy(succeeds bool, words ...string) {
	m.t.Helper()
	run(m.t, Options{})
	files := func() string { return m.read("etc/[a-z]*") + m.read("etc/[a-z]*/*") }
	before := files()
	cmd := exec.CommandContext(m.t.Context(), "sh", "-ec", "mkdir $MACHINE/etc/.new; cp -r prod/monitoring/* $MACHINE/etc/.new; sh $MACHINE/etc/.new/install.sh alerts")
	cmd.Env = []string{"MACHINE=" + m.root, "PATH=" + m.root + "/bin:" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if (err == nil) != succeeds {
		m.t.Fatalf("got %v: %s", err, out)
	}
	contains(m.t, string(out), words...)
	if !succeeds && files() != before {
		m.t.Errorf("the files have changed: %s", out)
	}
}

func (m *monitor) hasRule(name string) bool {
	response, err := http.Get("http://" + m.prometheus.Addr + "/api/v1/rules")
	must(m.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(m.t, err)
	return strings.Contains(string(text), name)
}

func TestMonitoringDeploysOnlyIfItCanPage(t *testing.T) {
	m := newMonitor(t, "etc/alertmanager.yml")
	m.deploy(false, "nobody would be paged", "secrets/pagerduty_key, secrets/slack_url")

	const shop = "groups: [{name: shop, rules: [{alert: ShopTooBusy, expr: vector(0) > 1}]}]"
	put(t, "monitoring/secrets/slack_url", "\ufeffhttp://127.0.0.1:1/slack\r\n")
	put(t, "monitoring/rules/shop.yml", shop)
	m.deploy(true, "missing: secrets/pagerduty_key.", "run with these files")
	if got := m.read("etc/secrets/slack_url"); got != "http://127.0.0.1:1/slack" || !m.hasRule("ShopTooBusy") {
		t.Errorf("the secret is %q, or the rule is missing", got)
	}

	for _, slip := range [][4]string{
		{"rules/cluster.yml", "vector(1)", "vector(1", "rules/cluster.yml"},
		{"alertmanager.yml", "receiver: page\n", "receiver: pager\n", "pager"},
		{"templates/openclaw.tmpl", "{{ end }}", "", "openclaw.tmpl"},
		{"alertmanager.yml", "[templates/", "[template/", "defines openclaw."},
		{"alertmanager.yml", "[severity = critical]", "[severity = critcal]", "to tell, and not to the receiver page"},
		{"secrets/slack_url", "http://", "", "does not hold a URL"},
		{"secrets/slack_url", "http://127.0.0.1:1/slack", "", "is empty"},
		{"prometheus.yml", "rules/*.yml", "rules/shop*.yml", "the previous files are back, because Prometheus does not load rules/"},
	} {
		good := tree(t)["monitoring/"+slip[0]]
		edit(t, "monitoring/"+slip[0], slip[1], slip[2])
		m.deploy(false, slip[3])
		put(t, "monitoring/"+slip[0], good)
	}

	must(t, os.Rename("prod/monitoring/rules/shop.yml", "prod/monitoring/rules/shop.yaml"))
	m.deploy(false, "does not load rules/shop.yaml")
	must(t, os.Remove("prod/monitoring/rules/shop.yaml"))
	m.write("etc/rules/shop.yml", shop+" # at night")
	m.deploy(false, "was edited on this machine")
	m.write("etc/rules/shop.yml", shop)
	put(t, "monitoring/secrets/slack_url", "http://127.0.0.1:1/other")
	run(t, Options{})
	must(t, os.Remove("prod/monitoring/secrets/slack_url")) // it stays on the machine
	m.deploy(true, "removed")
	if m.hasRule("ShopTooBusy") || !m.hasRule("OpenClawWatchdog") {
		t.Error("the deleted rule is still loaded, or ours are not")
	}
}

func TestAnAlertmanagerWithAnotherFileFailsTheDeployment(t *testing.T) {
	m := newMonitor(t, "elsewhere/alertmanager.yml")
	put(t, "monitoring/secrets/slack_url", "http://127.0.0.1:1/slack")
	for _, name := range []string{"alertmanager.yml", caFile} { // a copy, which later edits miss
		m.write("elsewhere/"+name, tree(t)["monitoring/"+name])
	}
	m.deploy(false, "Alertmanager does not load")
}
