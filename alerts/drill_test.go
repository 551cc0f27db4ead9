package alerts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/alerts/internal/monitoring"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// The bucket is empty after one take: what is allowed then comes from the backup.
const (
	adminToken = "right-0123456789"
	nodeConfig = `
limits:
  - {name: per-user, capacity: 1, refill_rate: 1/h, backup: {capacity: 10000, refill_rate: 1000}}
admin: {token_env: OPENCLAW_ADMIN_TOKEN}
`
)

// One node of three is cut off. Its alert fires in a real Prometheus, goes through a real Alertmanager,
// and turns on the backup buckets of that node alone. It opens one incident, and its effects are silenced.
// When the partition ends, all of it ends by itself. While the cluster is still well, the names of metrics
// and the commands of the runbook are tried on it.
func TestDrill(t *testing.T) {
	d := start(t)
	d.eventually("every rule is evaluated, and nothing fires", func() bool {
		up := strings.Count(get(t, d.prometheus+"/api/v1/targets?state=active"), `"health":"up"`)
		return up == 4 && slices.Equal(d.firing(), []string{"OpenClawWatchdog"})
	})
	d.metricsExist()
	checkAgainstReference(t, get(t, d.metrics["edge-1"])+get(t, "http://"+d.exporter+"/metrics"))
	d.playRunbook()

	others := []string{"edge-2", "edge-3"}
	d.must(d.net.Cut([]string{"edge-1"}, others))
	d.must(d.net.Cut(others, []string{"edge-1"}))
	began := time.Now()
	d.told("failover-edge-1 OpenClawFailover firing", "page OpenClawTokenBucketRefillLow firing",
		"page OpenClawClusterSplit firing", "deadman OpenClawWatchdog firing")
	t.Logf("fires after %v; promised: %v, from when the node notices", time.Since(began).Round(time.Millisecond), 2*time.Minute/monitoring.Speed)
	d.eventually("edge-1 serves from its backup", func() bool { return d.backup("edge-1") })
	if d.backup("edge-2") {
		t.Error("edge-2 serves from its backup, too")
	}
	d.eventually("the split silences its effects", func() bool {
		return strings.Contains(get(t, d.alertmanager+"/api/v2/alerts?active=false"), `"OpenClawMembersMissing"`)
	})

	d.must(d.net.Heal([]string{"edge-1"}, others))
	d.told("page OpenClawTokenBucketRefillLow resolved", "page OpenClawClusterSplit resolved")
	d.eventually("edge-1 serves from its backup no more", func() bool { return !d.backup("edge-1") })
	d.eventually("the incident is resolved", func() bool {
		all := d.stack.Incidents()
		return len(all) > 0 && all[0].Resolved
	})
	if all := d.stack.Incidents(); len(all) != 1 {
		t.Errorf("want exactly one incident, got %+v", all)
	}
	for _, s := range d.inbox.all() {
		if strings.Contains(s, "failover-edge-2") || strings.Contains(s, "MembersMissing") {
			t.Errorf("told without need: %s", s)
		}
	}

	// The person on call silences the page, by its name and by its incident.
	for _, matcher := range []string{`"alertname", "value": "OpenClawTokenBucketRefillLow"`, `"job", "value": "edge"`} {
		d.post(d.alertmanager+"/api/v2/silences", fmt.Sprintf(`{"matchers": [{"name": %s, "isRegex": false}], "createdBy": "on call", "comment": "known",
			"startsAt": "2001-01-01T00:00:00Z", "endsAt": %q}`, matcher, time.Now().Add(time.Hour).Format(time.RFC3339)))
	}
	d.post(d.http["edge-3"]+"/-/refill?paused=true", "")
	d.eventually("failover begins under a silence", func() bool { return d.backup("edge-3") })
	d.post(d.http["edge-3"]+"/-/refill?paused=false", "")
	d.eventually("failover ends under a silence", func() bool { return !d.backup("edge-3") })
	if all := d.stack.Incidents(); len(all) != 1 {
		t.Errorf("the silence has not held back the page: %+v", all)
	}
}

// post sends JSON, with the operator token.
func (d *drill) post(url, body string) {
	d.t.Helper()
	request, err := http.NewRequestWithContext(d.t.Context(), http.MethodPost, url, strings.NewReader(body))
	d.must(err)
	request.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + adminToken}}
	response, err := http.DefaultClient.Do(request)
	d.must(err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		d.t.Fatalf("%s: %s", url, response.Status)
	}
}

func TestMain(m *testing.M) {
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

type drill struct {
	t                        *testing.T
	net                      *local.Testnet
	stack                    *monitoring.Stack
	inbox                    *inbox
	http, metrics            map[string]string // of each node
	exporter                 string
	prometheus, alertmanager string
}

func start(t *testing.T) *drill {
	tier.Tool(t, "prometheus")
	tier.Tool(t, "alertmanager", "prometheus-alertmanager")
	t.Setenv("OPENCLAW_ADMIN_TOKEN", adminToken)
	d := &drill{t: t, inbox: &inbox{}, http: map[string]string{}, metrics: map[string]string{}}
	shared, _, err := config.Parse("", []byte(nodeConfig))
	d.must(err)
	d.net, err = local.New(local.Config{
		Regions: []local.Region{{Name: "edge", Nodes: 3}},
		Limits:  shared.Limits,
		Tune: func(c *config.Config) {
			c.AdminTokenEnv = shared.AdminTokenEnv
			c.Persist.SnapshotEvery = time.Second // the process is older than its nodes
		},
	})
	d.must(err)
	t.Cleanup(func() { d.must(d.net.Close()) })
	var nodes, targets []string
	c := monitoring.Config{Files: shipped, Nodes: d.http, Token: adminToken}
	for _, m := range d.net.Machines() {
		d.http[m.Name], d.metrics[m.Name] = "http://"+m.HTTP, "http://"+m.Metrics+"/metrics"
		nodes, targets = append(nodes, "http://"+m.HTTP), append(targets, m.Metrics)
	}
	d.exporter = d.program(process.Binary(t), "exporter", "--metrics-port=0", "--interval=500ms", "--nodes="+strings.Join(nodes, ","))

	server := httptest.NewServer(d.inbox)
	t.Cleanup(server.Close)
	c.Webhook = server.URL
	c.Jobs = fmt.Sprintf(`
  - {job_name: edge, static_configs: [{targets: ["%s"]}]}
  - {job_name: exporter, static_configs: [{targets: [%q]}]}`, strings.Join(targets, `", "`), d.exporter)
	d.stack, err = monitoring.Start(c)
	d.must(err)
	t.Cleanup(func() {
		d.must(d.stack.Close())
		if t.Failed() {
			t.Log(d.stack.Log())
		}
	})
	d.prometheus, d.alertmanager = d.stack.Prometheus, d.stack.Alertmanager
	return d
}

// program starts one that listens, and ends it with the test.
func (d *drill) program(path string, args ...string) (addr string) {
	d.t.Helper()
	p, err := program.Start(path, args...)
	d.must(err)
	d.t.Cleanup(func() {
		p.Kill()
		if d.t.Failed() {
			d.t.Logf("%s:\n%s", filepath.Base(path), &p.Log)
		}
	})
	return p.Addr
}

func (d *drill) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *drill) eventually(what string, ok func() bool) {
	d.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			d.t.Fatalf("not within a minute: %s\nfiring: %q\ntold: %q", what, d.firing(), d.inbox.all())
		}
	}
}

func (d *drill) told(all ...string) {
	d.t.Helper()
	for _, want := range all {
		d.eventually(want, func() bool { return slices.Contains(d.inbox.all(), want) })
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// firing are the alerts that fire or are about to, and the rules that are not evaluated well.
func (d *drill) firing() (all []string) {
	d.t.Helper()
	var body struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Type, Health, State, LastError string }
			}
		}
	}
	if json.Unmarshal([]byte(get(d.t, d.prometheus+"/api/v1/rules")), &body) != nil {
		return nil // it is starting
	}
	for _, g := range body.Data.Groups {
		for _, r := range g.Rules {
			if r.Health != "ok" {
				all = append(all, r.Name+" is "+r.Health+": "+r.LastError)
			} else if r.Type == "alerting" && r.State != "inactive" {
				all = append(all, r.Name)
			}
		}
	}
	return all
}

// backup says whether the node serves from its backup.
func (d *drill) backup(node string) bool {
	d.t.Helper()
	var taken struct{ Allowed, Backup bool }
	for range 2 {
		resp, err := http.Post(d.http[node]+"/v1/take/per-user/alice", "", nil)
		d.must(err)
		err = json.NewDecoder(resp.Body).Decode(&taken)
		resp.Body.Close()
		d.must(err)
	}
	return taken.Allowed && taken.Backup
}

// metricsExist checks that rules, dashboard and runbook use only what somebody exports, and that Prometheus
// can answer every query of the dashboard.
func (d *drill) metricsExist() {
	d.t.Helper()
	exported := map[string]bool{"up": true,
		"openclaw_envoy_descriptors_total":    true,                                                            // only with Envoy rules
		"openclaw_redis_requests_total":       true,                                                            // only with --redis
		"openclaw_tls_last_reload_successful": true, "openclaw_tls_certificate_expiry_timestamp_seconds": true, // only with TLS
		"openclaw_tls_certificate_lifetime_seconds": true}
	for name := range declaredFamilies(d.t) {
		needsSetting := strings.HasPrefix(name, "openclaw_strict_") || strings.HasPrefix(name, "openclaw_jwt_") || name == "openclaw_token_bucket_counted_total"
		needsMemoryLimit := strings.HasPrefix(name, "openclaw_memory_") && name != "openclaw_memory_full"
		if needsSetting || needsMemoryLimit || name == "openclaw_wait_duration_seconds" { // only with a strict limit, jwt or count_when, or after a wait
			for _, suffix := range []string{"", "_count", "_sum", "_bucket"} {
				exported[name+suffix] = true
			}
		}
	}
	for _, at := range []string{d.metrics["edge-1"], "http://" + d.exporter + "/metrics", d.prometheus + "/metrics"} {
		for _, m := range regexp.MustCompile(`(?m)^(\w+)[{ ]`).FindAllStringSubmatch(get(d.t, at), -1) {
			exported[m[1]] = true
		}
	}
	_, used, _ := strings.Cut(read(d.t, "RUNBOOK.md"), "\n## ") // without the definition of scrape
	for _, expr := range dashboardExprs(d.t) {
		used += " " + expr
		if said := get(d.t, d.prometheus+"/api/v1/query?query="+url.QueryEscape(expr)); !strings.Contains(said, `"success"`) {
			d.t.Errorf("the dashboard asks %s: %s", expr, said)
		}
	}
	for _, r := range rules(d.t) {
		exported[r.Record] = true
		used += " " + r.Expr + " " + r.Annotations["description"]
	}
	for _, name := range regexp.MustCompile(`\b(?:openclaw[_:]\w[\w:]*|prometheus_\w+|process_\w+)`).FindAllString(used, -1) {
		if !exported[name] {
			d.t.Errorf("nothing exports %s", name)
		}
	}
}

// playRunbook runs every block of commands from another machine, and every query.
func (d *drill) playRunbook() {
	d.t.Helper()
	metrics, err := url.Parse(d.metrics["edge-1"])
	d.must(err)
	pasteCommands(d.t, read(d.t, "RUNBOOK.md"), append(os.Environ(), "OPENCLAW_ADDR="+d.http["edge-1"], "METRICS="+metrics.Host,
		"PATH="+filepath.Dir(process.Binary(d.t))+":"+os.Getenv("PATH")))
	for _, query := range codeBlocks(d.t, read(d.t, "RUNBOOK.md"), "promql") {
		if said := get(d.t, d.prometheus+"/api/v1/query?query="+url.QueryEscape(query)); !strings.Contains(said, `"success"`) {
			d.t.Errorf("the runbook asks %s: %s", query, said)
		}
	}
}

// inbox notes what receivers are told, as "receiver alert status".
type inbox struct {
	mu   sync.Mutex // guards told
	told []string
}

func (in *inbox) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var hook struct {
		Alerts []struct {
			Status string
			Labels map[string]string
		}
	}
	json.NewDecoder(r.Body).Decode(&hook) // of what is no hook nothing is noted
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, a := range hook.Alerts {
		in.told = append(in.told, r.URL.Path[1:]+" "+a.Labels["alertname"]+" "+a.Status)
	}
}

func (in *inbox) all() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.told)
}
