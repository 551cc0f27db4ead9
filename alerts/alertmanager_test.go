package alerts

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const configFile = "alertmanager/alertmanager.yml"

func TestAlertsReachTheirReceivers(t *testing.T) {
	amtool := tier.Tool(t, "amtool")
	run(t, "1 templates", amtool, "check-config", configFile)
	for labels, receivers := range map[string]string{
		"alertname=OpenClawWatchdog severity=none":                              "deadman",
		"alertname=OpenClawNodeDown severity=warning node=edge-2":               "tell",
		"alertname=OpenClawClusterSplit severity=critical node=edge-2":          "page",
		"alertname=OpenClawTokenBucketRefillLow severity=critical node=edge-2":  "page",
		"alertname=OpenClawFailover severity=none failover=backup node=edge-2":  "failover-edge-2",
		"alertname=OpenClawFailover severity=none failover=backup node=unknown": "tell",
	} {
		args := []string{amtool, "config", "routes", "test", "--config.file", configFile, "--verify.receivers", receivers}
		run(t, receivers, append(args, strings.Fields(labels)...)...)
	}
}

// Every template is rendered, with what Alertmanager gives when nothing is said.
func TestTemplatesRender(t *testing.T) {
	amtool := tier.Tool(t, "amtool")
	data := filepath.Join(t.TempDir(), "data.json")
	write(t, data, `{
		"status": "firing", "groupLabels": {"job": "edge"}, "commonLabels": {"severity": "critical"},
		"commonAnnotations": {"runbook_url": "URL"},
		"alerts": [{
			"status": "firing", "labels": {"alertname": "A"}, "startsAt": "2026-01-01T10:00:00Z",
			"annotations": {"summary": "SUMMARY", "description": "SAID", "runbook_url": "URL"}
		}]
	}`)
	for name, want := range map[string]string{
		"title": "1 firing: SUMMARY", "text": "SAID\nSince 10:00:00 UTC. Runbook: URL",
		"html": "<b>A</b><br>SAID", "color": "danger", "runbook": "URL",
	} {
		use := `{{ template "openclaw.` + name + `" . }}`
		if !strings.Contains(read(t, configFile), use) {
			t.Errorf("openclaw.%s is not used", name)
		}
		run(t, want, amtool, "template", "render", "--template.glob=alertmanager/templates/*.tmpl", "--template.data="+data, "--template.text="+use)
	}
}

// Secrets come from files, and every alert that is named is one of ours.
func TestAlertmanagerConfigHoldsNoSecretsAndNoStrangers(t *testing.T) {
	seeds.SkipSlow(t)
	text := read(t, configFile)
	secrets := regexp.MustCompile(`(?m)^[^#\n]*\b(api_url|routing_key|service_key|smtp_auth_password|password|credentials|bearer_token|slack_api_url):`)
	for _, m := range secrets.FindAllString(text, -1) {
		t.Errorf("a secret in the config: %s", m)
	}
	for _, name := range alertName.FindAllString(text, -1) {
		if !slices.ContainsFunc(alerting(t), func(r rule) bool { return r.Alert == name }) {
			t.Errorf("no alert is called %s", name)
		}
	}
}
