package alerts

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/testnet/tier"
)

// routeTree is a route of Alertmanager with its children.
type routeTree struct {
	Matchers []string    `yaml:"matchers,omitempty"`
	Receiver string      `yaml:"receiver,omitempty"`
	By       []string    `yaml:"group_by,omitempty"`
	Wait     string      `yaml:"group_wait,omitempty"`
	Interval string      `yaml:"group_interval,omitempty"`
	Repeat   string      `yaml:"repeat_interval,omitempty"`
	Continue bool        `yaml:"continue,omitempty"`
	Routes   []routeTree `yaml:"routes,omitempty"`
}

type routingConfig struct {
	Route   routeTree `yaml:"route"`
	Inhibit []struct {
		Source []string `yaml:"source_matchers"`
		Target []string `yaml:"target_matchers"`
	} `yaml:"inhibit_rules"`
}

func readRouting(t *testing.T, file string) (c routingConfig) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(read(t, file)), &c); err != nil {
		t.Fatal(err)
	}
	return c
}

// router asks amtool how several routing trees handle an alert. amtool prints only receivers, so
// each route gets a receiver of its own. The trees are siblings, so that one call covers them all.
type router struct {
	t        *testing.T
	file     string
	handling map[string]handling // by generated receiver
}

// handling is the receiver, grouping and timing of a route, including what it inherits.
type handling struct{ tree, settings string }

func newRouter(t *testing.T, trees map[string]routeTree) *router {
	r := &router{t: t, file: filepath.Join(t.TempDir(), "alertmanager.yml"), handling: map[string]handling{}}
	root := routeTree{Receiver: "root"}
	for name, tree := range trees {
		tree.Continue = true
		root.Routes = append(root.Routes, r.label(name, tree, routeTree{}))
	}
	receivers := []labels{{"name": "root"}}
	for name := range r.handling {
		receivers = append(receivers, labels{"name": name})
	}
	text, err := yaml.Marshal(map[string]any{"route": root, "receivers": receivers})
	if err != nil {
		t.Fatal(err)
	}
	write(t, r.file, string(text))
	return r
}

// label returns a copy of a route in which it and its descendants have generated receivers.
func (r *router) label(tree string, route, parent routeTree) routeTree {
	route.Receiver = cmp.Or(route.Receiver, parent.Receiver)
	route.Wait = cmp.Or(route.Wait, parent.Wait)
	route.Interval = cmp.Or(route.Interval, parent.Interval)
	route.Repeat = cmp.Or(route.Repeat, parent.Repeat)
	if route.By == nil {
		route.By = parent.By
	}
	labeled := routeTree{Matchers: route.Matchers, Continue: route.Continue, Receiver: fmt.Sprint("r", len(r.handling))}
	r.handling[labeled.Receiver] = handling{tree, fmt.Sprintf("%s by %v after %s, %s, %s", route.Receiver, route.By, route.Wait, route.Interval, route.Repeat)}
	for _, child := range route.Routes {
		labeled.Routes = append(labeled.Routes, r.label(tree, child, route))
	}
	return labeled
}

// route returns the settings of the routes that an alert reaches in each tree.
func (r *router) route(alert labels) map[string][]string {
	args := []string{"config", "routes", "test", "--config.file=" + r.file}
	for name, value := range alert {
		args = append(args, name+"="+value)
	}
	out, err := exec.CommandContext(r.t.Context(), tier.Tool(r.t, "amtool"), args...).Output()
	if err != nil {
		r.t.Fatal(args, err)
	}
	reached := map[string][]string{}
	for receiver := range strings.SplitSeq(strings.TrimSpace(string(out)), ",") {
		h := r.handling[receiver]
		reached[h.tree] = append(reached[h.tree], h.settings)
	}
	return reached
}

// ourAlerts returns the labels of each rule's alert, with a label that another team routes by.
// Those that enable failover come from each node, and from one without a receiver.
func ourAlerts(t *testing.T) (all []labels) {
	for _, r := range alerting(t) {
		nodes := []string{"edge-2"}
		if r.Labels["failover"] != "" {
			nodes = []string{"edge-1", "edge-2", "edge-3", "unknown"}
		}
		for _, node := range nodes {
			alert := labels{"alertname": r.Alert, "job": "openclaw", "node": node, "team": "database"}
			for _, name := range []string{"severity", "failover"} {
				alert[name] = r.Labels[name]
			}
			all = append(all, alert)
		}
	}
	return all
}

// lookalikes returns an alert of another team for each of ours, which differs only in its name.
func lookalikes(ours []labels) (all []labels) {
	for i, alert := range ours {
		name := alert["alertname"]
		others := []string{strings.TrimPrefix(name, "OpenClaw"), "Not" + name, strings.ToLower(name)}
		foreign := maps.Clone(alert)
		foreign["alertname"] = others[i%len(others)]
		all = append(all, foreign)
	}
	return all
}

// In another Alertmanager, our first route handles our alerts as the whole released file did, and
// neither it nor an inhibit rule touches any other alert. Our whole file handles all as it did.
func TestOneRouteMergesIntoAnotherAlertmanager(t *testing.T) {
	shipped := readRouting(t, configFile)
	host := routeTree{Receiver: "mail", By: []string{"team"}, Wait: "7m", Interval: "8m", Repeat: "9h", Routes: []routeTree{
		{Matchers: []string{"team = database", "severity = critical"}, Receiver: "database-pager"},
	}}
	merged := host
	merged.Routes = slices.Concat(shipped.Route.Routes[:1], host.Routes)
	inhibitions := routeTree{Receiver: "untouched"}
	for _, rule := range shipped.Inhibit {
		inhibitions.Routes = append(inhibitions.Routes,
			routeTree{Matchers: rule.Source, Receiver: "source"}, routeTree{Matchers: rule.Target, Receiver: "target"})
	}
	r := newRouter(t, map[string]routeTree{
		"the released file": readRouting(t, "testdata/routes-5f0db28.yml").Route,
		"our file":          shipped.Route,
		"the host":          host,
		"the merged file":   merged,
		"our inhibit rules": inhibitions,
		"no inhibit rules":  {Receiver: "untouched"},
	})
	compare := func(alerts []labels, sameAs map[string]string) {
		for _, alert := range alerts {
			reached := r.route(alert)
			for tree, reference := range sameAs {
				if got, want := reached[tree], reached[reference]; len(got) == 0 || !slices.Equal(got, want) {
					t.Errorf("%v: %q with %s, but %q with %s", alert, got, tree, want, reference)
				}
			}
		}
	}
	ours := ourAlerts(t)
	compare(ours, map[string]string{"our file": "the released file", "the merged file": "the released file"})
	compare(lookalikes(ours), map[string]string{"our file": "the released file", "the merged file": "the host", "our inhibit rules": "no inhibit rules"})
}

// All template files of an Alertmanager share one namespace, in which the last definition wins.
func TestTemplatesRedefineNoOthers(t *testing.T) {
	definition := regexp.MustCompile(`{{-?\s*(?:define|block)\s+(\S+)`)
	for _, file := range glob(t, "alertmanager/templates/*") {
		for _, m := range definition.FindAllStringSubmatch(read(t, file), -1) {
			if !strings.HasPrefix(m[1], `"openclaw.`) {
				t.Errorf("%s defines %s", file, m[1])
			}
		}
	}
}
