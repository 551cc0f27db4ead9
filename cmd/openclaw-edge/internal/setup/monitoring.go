package setup

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/openclaw/edge/alerts"
)

const adminTokenFile = "secrets/openclaw_admin_token"

const prometheusConfig = `# Requires Prometheus 2.42 or later. Paths are relative to this file.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [rules/*.yml]
alerting:
  alertmanagers:
    - static_configs: [{targets: ["127.0.0.1:9093"]}]
scrape_configs:
  - job_name: openclaw
%s%s  - job_name: prometheus # enables the alert for rules that fail to evaluate
    static_configs: [{targets: ["127.0.0.1:9090"]}]
`

const alertmanagerHead = `# Requires Alertmanager 0.25 or later, and expects this directory in /etc/prometheus.
#
# The routes that turn on backup buckets work as they are. To be notified, write these files, or delete
# the settings that name them:
#
#   secrets/pagerduty_key   the integration key of a PagerDuty service
#   secrets/slack_url       the URL of a Slack webhook
#
# For email and a dead man's switch, uncomment their settings below, and fill in your addresses.
`

// Parts of the shipped alertmanager.yml. It is edited as text, which keeps its comments. The failover
// routes must keep their text and indentation, because that is how init finds them in the file of
// an earlier release.
var (
	shippedHead      = regexp.MustCompile(`(?s)\A.*?amtool check-config.*?\n`)
	exampleRoutes    = regexp.MustCompile(`(    - matchers: \[failover = .*\n(?:      .*\n)+)+`)
	exampleReceivers = regexp.MustCompile(`(?:  - name: failover-.*\n(?:    .*\n)+)+`)
	exampleAddresses = regexp.MustCompile(`  smtp_.*\n|    (?:email_configs:|webhook_configs:\n.*deadman.*)\n(?:      .*\n)+`)
	failoverGroup    = regexp.MustCompile(`&failover (.*)`)
	exampleNode      = regexp.MustCompile(`edge-\d`)
	anyLine          = regexp.MustCompile(`.+`)
)

// noMonitor is the value of Options.Monitor that ends the deployment of monitoring.
const noMonitor = "none"

func (g *generator) setMonitor() (err error) {
	switch g.options.Monitor {
	case "":
	case noMonitor:
		g.Monitor = ""
	default:
		if g.Monitor, err = parseHost(g.options.Monitor); err != nil {
			return fmt.Errorf("--monitor: %w", err)
		}
	}
	return nil
}

func (g *generator) monitoring() error {
	tls := ""
	if !g.Settings.NoTLS {
		tls = "    scheme: https\n    tls_config: {ca_file: " + caFile + "}\n"
	}
	g.generate(monitoringDir+"/prometheus.yml", fmt.Sprintf(prometheusConfig, tls, g.targetList(g.Nodes)), g.targetList)
	return fs.WalkDir(alerts.Files(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(alerts.Files(), name)
		if err != nil {
			return err
		}
		name = monitoringDir + "/" + strings.TrimPrefix(name, "alertmanager/")
		if entry.Name() == "alertmanager.yml" {
			g.alertmanager(name, string(text))
		} else {
			g.generate(name, string(text))
		}
		return nil
	})
}

func (g *generator) targetList(nodes []node) string {
	return "    static_configs: [{targets: " + addresses(nodes, g.Settings.MetricsPort) + "}]\n"
}

// alertmanager replaces the example nodes in the shipped configuration, and comments out the
// integrations that have example addresses.
func (g *generator) alertmanager(name, text string) {
	route := strings.Replace(exampleRoutes.FindStringSubmatch(text)[1], "*failover", failoverGroup.FindStringSubmatch(text)[1], 1)
	routeList := func(nodes []node) (routes string) {
		for _, n := range nodes {
			routes += exampleNode.ReplaceAllLiteralString(route, n.name())
		}
		return routes
	}
	text = shippedHead.ReplaceAllLiteralString(text, alertmanagerHead)
	text = strings.ReplaceAll(text, "/etc/alertmanager/", "/etc/prometheus/") // Alertmanager resolves relative paths only in http_config
	text = exampleAddresses.ReplaceAllStringFunc(text, func(lines string) string { return anyLine.ReplaceAllString(lines, "#$0") })
	text = exampleRoutes.ReplaceAllLiteralString(text, routeList(g.Nodes))
	text = exampleReceivers.ReplaceAllLiteralString(text, g.receiverList(g.Nodes))
	g.generate(name, text, routeList, g.receiverList)
}

func (g *generator) receiverList(nodes []node) (text string) {
	client := "authorization: {credentials_file: " + adminTokenFile + "}"
	if !g.Settings.NoTLS {
		client += ", tls_config: {ca_file: " + caFile + "}"
	}
	for _, n := range nodes {
		text += fmt.Sprintf("  - name: failover-%s\n    webhook_configs:\n      - url: %s/-/failover\n        http_config: {%s}\n", n.name(), g.Settings.url(n), client)
	}
	return text
}
