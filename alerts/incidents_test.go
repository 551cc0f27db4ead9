package alerts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

type labels = map[string]string

// firedIn returns the alerts that each case of incidents_test.yml fires, by its name. TestRulesPassPromtool verifies them.
func firedIn(t *testing.T) map[string][]labels {
	var file struct {
		Tests []struct {
			Name    string
			Queries []struct {
				Samples []struct{ Labels string } `yaml:"exp_samples"`
			} `yaml:"promql_expr_test"`
		}
	}
	if err := yaml.Unmarshal([]byte(read(t, "tests/incidents_test.yml")), &file); err != nil {
		t.Fatal(err)
	}
	fired := map[string][]labels{}
	for _, c := range file.Tests {
		for _, sample := range c.Queries[0].Samples {
			alert := labels{}
			for _, m := range regexp.MustCompile(`(\w+)="([^"]*)"`).FindAllStringSubmatch(sample.Labels, -1) {
				alert[m[1]] = m[2]
			}
			fired[c.Name] = append(fired[c.Name], alert)
		}
	}
	return fired
}

func withLabel(alerts []labels, name, value string) (changed []labels) {
	for _, alert := range alerts {
		alert = maps.Clone(alert)
		alert[name] = value
		changed = append(changed, alert)
	}
	return changed
}

// silentAlertmanager runs the shipped routes with receivers that send nothing, and returns its URL.
func silentAlertmanager(t *testing.T) string {
	var c struct {
		Route        any `yaml:"route"`
		InhibitRules any `yaml:"inhibit_rules"`
		Receivers    []struct{ Name string }
	}
	if err := yaml.Unmarshal([]byte(read(t, configFile)), &c); err != nil {
		t.Fatal(err)
	}
	text, err := yaml.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "alertmanager.yml")
	write(t, file, string(text))
	p, err := program.Start(tier.Tool(t, "alertmanager", "prometheus-alertmanager"),
		"--config.file="+file, "--storage.path="+t.TempDir(), "--web.listen-address=127.0.0.1:0", "--cluster.listen-address=")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return "http://" + p.Addr
}

func TestEachSituationOpensItsIncidents(t *testing.T) {
	url, fired := silentAlertmanager(t), firedIn(t)
	partition := fired["a region is cut off"]
	during := func(alertname string) []labels {
		return append(slices.Clone(partition), labels{"alertname": alertname, "severity": "critical", "edge_cluster": "a", "instance": "n1"})
	}
	for name, c := range map[string]struct {
		alerts              []labels
		incidents, warnings int
	}{
		"partition":    {partition, 1, 0},
		"majority":     {fired["the majority is lost"], 1, 1},
		"region":       {fired["a region is lost"], 1, 2},
		"log":          {fired["a voter gets no log"], 0, 1},
		"fallback":     {fired["the fallback is dead"], 0, 1},
		"two clusters": {slices.Concat(partition, withLabel(partition, "edge_cluster", "b")), 2, 0},
		"snapshots":    {during("OpenClawSnapshotTooOld"), 2, 0},
		"journal":      {during("OpenClawJournalFailing"), 2, 0},
		"escalation":   {slices.Concat(fired["a region is lost"], fired["the majority is lost"]), 2, 2},
	} {
		var posted []map[string]labels
		for _, alert := range withLabel(c.alerts, "job", name) {
			posted = append(posted, map[string]labels{"labels": alert})
		}
		body, _ := json.Marshal(posted)
		response, err := http.Post(url+"/api/v2/alerts", "application/json", bytes.NewReader(body))
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
		response.Body.Close()

		got := map[string]int{}
		for range 100 { // until it has grouped all alerts
			time.Sleep(100 * time.Millisecond)
			got = countGroups(t, url, name)
			if got["page"] == c.incidents && got["tell"] == c.warnings {
				break
			}
		}
		if got["page"] != c.incidents || got["tell"] != c.warnings {
			t.Errorf("%s: the groups by receiver are %v, want %d incidents and %d warnings", name, got, c.incidents, c.warnings)
		}
	}
}

// countGroups returns how many notifications each receiver gets for a job.
func countGroups(t *testing.T, url, job string) map[string]int {
	var groups []struct {
		Receiver struct{ Name string }
		Labels   labels
	}
	if err := json.Unmarshal([]byte(get(t, url+"/api/v2/alerts/groups?inhibited=false")), &groups); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for _, g := range groups {
		if g.Labels["job"] == job {
			counts[g.Receiver.Name]++
		}
	}
	return counts
}

func TestATitleNamesTheCauseBeforeAnySymptom(t *testing.T) {
	amtool, data := tier.Tool(t, "amtool"), filepath.Join(t.TempDir(), "data.json")
	for want, c := range map[string]struct {
		status string
		names  []string
	}{
		"3 firing: RegionCutOff; RegionCutOff|": {"firing", []string{"ClusterSplit", "RegionCutOff", "RegionCutOff"}},
		"Resolved: MajorityLost|":               {"resolved", []string{"ClusterSplit", "MajorityLost"}},
		"2 firing: NotReady, and more|":         {"firing", []string{"NotReady", "StrictUnavailable"}},
	} {
		var alerts []any
		for _, name := range c.names {
			alerts = append(alerts, map[string]any{"status": c.status, "labels": labels{"alertname": "OpenClaw" + name}, "annotations": labels{"summary": name}})
		}
		text, _ := json.Marshal(alerts)
		write(t, data, fmt.Sprintf(`{"status": %q, "alerts": %s}`, c.status, text))
		run(t, want, amtool, "template", "render", "--template.glob=alertmanager/templates/*.tmpl", "--template.data="+data, `--template.text={{ template "openclaw.title" . }}|`)
	}
}
