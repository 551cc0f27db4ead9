package alerts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

type labels = map[string]string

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

// group is the alerts that one receiver gets together.
type group struct {
	Receiver struct{ Name string }
	Labels   labels
	Alerts   []alert
}

// route returns the groups of each moment. Alertmanager has no virtual time, so it gets all moments
// at once, as different jobs.
func route(t *testing.T, firing [][]alert) [][]group {
	var posted []alert
	for i, alerts := range firing {
		for _, a := range alerts {
			a.Labels = maps.Clone(a.Labels)
			a.Labels["job"] = strconv.Itoa(i)
			posted = append(posted, a)
		}
	}
	byMoment := make([][]group, len(firing))
	if len(posted) == 0 {
		return byMoment
	}
	// Alerts are processed in order, so all are grouped and inhibited once the second of these two
	// inhibits the first.
	for _, name := range []string{"OpenClawNodeDown", "OpenClawAbsent"} {
		posted = append(posted, alert{Labels: labels{"alertname": name, "job": "last"}})
	}
	url := silentAlertmanager(t)
	groups := func(filter string) (all []group) {
		if err := json.Unmarshal([]byte(get(t, url+"/api/v2/alerts/groups?inhibited=false"+filter)), &all); err != nil {
			t.Fatal(err)
		}
		return all
	}
	body, _ := json.Marshal(posted)
	response, err := http.Post(url+"/api/v2/alerts", "application/json", bytes.NewReader(body))
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
	response.Body.Close()
	nodetest.Eventually(t, "all alerts are routed", func() bool {
		last := groups("&filter=job%3Dlast")
		return len(last) == 1 && last[0].Labels["alertname"] == "OpenClawAbsent"
	})
	for _, g := range groups("") {
		if i, err := strconv.Atoi(g.Labels["job"]); err == nil {
			delete(g.Labels, "job")
			byMoment[i] = append(byMoment[i], g)
		}
	}
	return byMoment
}

// notification is a group from its first alert until it has none. For the receiver page, that is an
// incident.
type notification struct {
	receiver           string
	began, sent, ended time.Duration // since the fault began; ended is 0 while it is open
	first, latest      []alert       // latest includes the resolved alerts that Prometheus still resends
}

// resendFor is how long Prometheus resends a resolved alert.
const resendFor = 15 * time.Minute

// withFiring updates the alerts of a group with those that fire now.
func withFiring(known, firing []alert, now time.Duration) []alert {
	known = slices.DeleteFunc(slices.Clone(known), func(a alert) bool { return now-a.ended > resendFor })
	for _, a := range firing {
		delete(a.Labels, "job") // route has put the moment there
		a.began, a.ended = now, now+recordEvery
		i := slices.IndexFunc(known, func(b alert) bool { return maps.Equal(a.Labels, b.Labels) })
		if i < 0 {
			known = append(known, a)
			continue
		}
		if known[i].ended == now {
			a.began = known[i].began
		}
		known[i] = a
	}
	return known
}

// groupWait returns the group_wait of the shipped route that has made a group.
func groupWait(t *testing.T, g group) time.Duration {
	ours := readRouting(t, configFile).Route.Routes[0]
	for _, r := range ours.Routes {
		if r.Receiver == g.Receiver.Name && len(r.By) == 1+len(g.Labels) && r.Wait != "" {
			return duration(t, r.Wait)
		}
	}
	return duration(t, ours.Wait)
}

// notifications follows the groups over time. Unlike Alertmanager, it bridges no gap between two
// alerts. extraWait is added to the group_wait of the route that groups a cause with its symptoms.
func notifications(t *testing.T, firing [][]alert, extraWait time.Duration) (all []*notification) {
	open, known := map[string]*notification{}, map[string][]alert{}
	for i, groups := range route(t, firing) {
		now, ended := time.Duration(i)*recordEvery-faultAt, maps.Clone(open)
		for _, g := range groups {
			key := fmt.Sprint(g.Receiver, g.Labels)
			delete(ended, key)
			if open[key] == nil {
				open[key] = &notification{receiver: g.Receiver.Name, began: now, sent: now + groupWait(t, g)}
				if g.Receiver.Name == "page" && g.Labels["alertname"] == "" {
					open[key].sent += extraWait
				}
				all = append(all, open[key])
			}
			n := open[key]
			known[key] = withFiring(known[key], g.Alerts, now)
			n.latest = known[key]
			if now < n.sent {
				n.first = g.Alerts
			}
		}
		for key, n := range ended {
			n.ended = now
			delete(open, key)
		}
	}
	return all
}

func title(t *testing.T, status string, alerts []alert) string {
	return render(t, "title", status, alerts)
}

// render renders a shipped template.
func render(t *testing.T, name, status string, alerts []alert) string {
	var all []any
	for _, a := range alerts {
		all = append(all, map[string]any{
			"status": status, "labels": a.Labels, "annotations": a.Annotations,
			"startsAt": time.Unix(0, 0).Add(a.began), "endsAt": time.Unix(0, 0).Add(a.ended),
		})
	}
	text, _ := json.Marshal(map[string]any{"status": status, "alerts": all})
	data := filepath.Join(t.TempDir(), "data.json")
	write(t, data, string(text))
	out, err := exec.CommandContext(t.Context(), tier.Tool(t, "amtool"), "template", "render", "--template.glob=alertmanager/templates/*.tmpl",
		"--template.data="+data, `--template.text={{ template "openclaw.`+name+`" . }}`).Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestAnOpenPartitionHidesNoOtherIncident(t *testing.T) {
	critical := func(name, cluster string) alert {
		return alert{Labels: labels{"alertname": "OpenClaw" + name, "severity": "critical", "edge_cluster": cluster}}
	}
	alerts := []alert{critical("RegionCutOff", "a"), critical("RegionCutOff", "b"), critical("SnapshotTooOld", "a"), critical("JournalFailing", "a")}
	groups := route(t, [][]alert{alerts})[0]
	if len(groups) != len(alerts) || slices.ContainsFunc(groups, func(g group) bool { return g.Receiver.Name != "page" }) {
		t.Errorf("want an incident for each alert, got %v", groups)
	}
}

func TestCertificatesThatExpireTogetherPageOnce(t *testing.T) {
	var alerts []alert
	for _, node := range []string{"edge-1", "edge-2", "edge-3"} {
		for name, severity := range map[string]string{"OpenClawCertificateExpiring": "warning", "OpenClawCertificateNotRenewed": "critical"} {
			alerts = append(alerts, alert{Labels: labels{"alertname": name, "severity": severity, "edge_cluster": "a", "instance": node, "node": node}})
		}
	}
	groups := route(t, [][]alert{alerts})[0]
	if len(groups) != 1 || groups[0].Receiver.Name != "page" {
		t.Errorf("want one incident and no warning, got %v", groups)
	}
}

func TestATitleNamesTheCauseBeforeAnySymptom(t *testing.T) {
	for want, c := range map[string]struct {
		status string
		names  []string
	}{
		"3 firing: RegionCutOff; RegionCutOff": {"firing", []string{"ClusterSplit", "RegionCutOff", "RegionCutOff"}},
		"Resolved: MajorityLost":               {"resolved", []string{"ClusterSplit", "MajorityLost"}},
		"2 firing: NotReady, and more":         {"firing", []string{"NotReady", "StrictUnavailable"}},
	} {
		var alerts []alert
		for _, name := range c.names {
			alerts = append(alerts, alert{Labels: labels{"alertname": "OpenClaw" + name}, Annotations: labels{"summary": name}})
		}
		if got := title(t, c.status, alerts); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAResolutionLeavesOutAnEarlierIncident(t *testing.T) {
	resolved := func(name, text string, began time.Duration) alert {
		return alert{labels{"alertname": "OpenClaw" + name}, labels{"summary": text, "description": text}, began, began + 5*minute}
	}
	alerts := []alert{resolved("ClusterSplit", "earlier", 0), resolved("NotReady", "present", 7*minute), resolved("RegionCutOff", "earlier", 0)}
	for _, name := range []string{"title", "text", "html"} {
		got := render(t, name, "resolved", alerts)
		if !strings.Contains(got, "present") || strings.Contains(got, "earlier") || strings.Contains(got, "and more") {
			t.Errorf("the %s is %q", name, got)
		}
	}
}
