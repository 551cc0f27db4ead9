package alerts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

// This file derives from a recording what one Prometheus would scrape, and lets promtool evaluate
// the rules on that.

// view is which nodes Prometheus reaches during a partition.
type view string

const (
	everyNode    view = "everywhere"
	majorityOnly view = "majority"
	minorityOnly view = "inside"
)

var views = []view{everyNode, majorityOnly, minorityOnly}

// variant is one way to scrape a cluster.
type variant struct {
	view       view
	interval   time.Duration
	missesOne  bool
	isOperator bool // targets have the labels of the Prometheus Operator, and a new address after each start

	renamedAt time.Duration // when the job gets another name, since the recording began; 0 for never
}

func (v variant) String() string {
	return fmt.Sprintf("%s,%v,missed=%v,operator=%v", v.view, v.interval, v.missesOne, v.isOperator)
}

func variantsOf(view view) (all []variant) {
	for _, isOperator := range []bool{true, false} {
		for _, interval := range []time.Duration{15 * time.Second, 30 * time.Second} {
			all = append(all, variant{view, interval, true, isOperator, 0}, variant{view, interval, false, isOperator, 0})
		}
		all = append(all, variant{view, time.Minute, false, isOperator, 0})
	}
	return all
}

func (v variant) target(node, run int) string {
	if !v.isOperator {
		return fmt.Sprintf(`job="edge",instance="edge-%d:9100"`, node)
	}
	return fmt.Sprintf(`job="edge",instance="10.0.%d.%d:9100",namespace="limits",pod="edge-%[2]d",service="edge",endpoint="metrics",container="edge"`, run, node)
}

// scrape returns the samples of one scrape of a node, for the metrics that are used.
func (v variant) scrape(m *moment, node int, isMissed bool, used map[string]bool) map[string]float64 {
	n := m.nodes[node]
	target := v.target(node, n.run)
	isCutOff := m.isPartitioned && v.view != everyNode && (node == eu) == (v.view == majorityOnly)
	if n.samples == nil || isCutOff || isMissed {
		return map[string]float64{"up{" + target + "}": 0}
	}
	samples := map[string]float64{"up{" + target + "}": 1}
	for series, value := range n.samples {
		if name, own, _ := strings.Cut(series, "{"); used[name] {
			samples[name+"{"+target+","+cmp.Or(own, "}")] = value
		}
	}
	return samples
}

// series returns promtool's input, in steps of 5 s. Each target has its own phase, and no scrape
// coincides with an evaluation.
func (v variant) series(moments []moment, random *rand.Rand, used map[string]bool) (all []labels) {
	values := map[string][]string{}
	step, missedNode := int(v.interval/recordEvery), random.IntN(len(moments[0].nodes))
	missedAt := int((faultAt + time.Duration(random.IntN(180))*time.Second) / v.interval)
	for node := range len(moments[0].nodes) {
		var last map[string]float64
		for i := random.IntN(step); i < len(moments); i += step {
			for series := range last {
				values[series][3*i+1] = "stale"
			}
			last = v.scrape(&moments[i], node, v.missesOne && node == missedNode && i/step == missedAt, used)
			if time.Duration(i)*recordEvery < v.renamedAt {
				last = underFormerJob(last)
			}
			for series, value := range last {
				if values[series] == nil {
					values[series] = slices.Repeat([]string{"_"}, 3*len(moments))
				}
				values[series][3*i+1] = strconv.FormatFloat(value, 'f', -1, 64)
			}
		}
	}
	for series, samples := range values {
		all = append(all, labels{"series": series, "values": strings.Join(samples, " ")})
	}
	return all
}

func underFormerJob(samples map[string]float64) map[string]float64 {
	renamed := map[string]float64{}
	for series, value := range samples {
		renamed[strings.Replace(series, `job="edge"`, `job="former"`, 1)] = value
	}
	return renamed
}

type alert struct {
	Labels      labels `json:"labels"`
	Annotations labels `json:"annotations"`

	began, ended time.Duration // since the fault began; set by notifications
}

var (
	reportLine = regexp.MustCompile(`alertname: \w+, time: (\w+)|Labels:(.*)\n\s*Annotations:(.*)`)
	identifier = regexp.MustCompile(`\w+`)
	labelPair  = regexp.MustCompile(`(\w+)=("(?:[^"\\]|\\.)*")`)
)

func parseLabels(text string) labels {
	all := labels{}
	for _, m := range labelPair.FindAllStringSubmatch(text, -1) {
		all[m[1]], _ = strconv.Unquote(m[2])
	}
	return all
}

// evaluate returns the alerts that fire at each moment, without the watchdog. promtool prints them
// because it is told to expect none.
func (v variant) evaluate(t *testing.T, s *situation, moments []moment, random *rand.Rand) [][]alert {
	used := map[string]bool{}
	var checks []labels
	for _, r := range rules(t) {
		for _, name := range identifier.FindAllString(r.Expr+" "+r.Annotations["description"], -1) {
			used[name] = true
		}
		for i := 0; r.Alert != "" && i < len(moments); i++ {
			checks = append(checks, labels{"alertname": r.Alert, "eval_time": fmt.Sprint(15*i, "s")})
		}
	}
	input := v.series(moments, random, used)
	if s.sharesJob {
		input = append(input, labels{
			"series": `openclaw_build_info{job="edge",instance="staging:9100",node="eu-1",region="eu",cluster="staging"}`,
			"values": fmt.Sprint("1x", 3*len(moments)),
		})
	}
	files, _ := filepath.Abs("rules/*.yml")
	order := []string{"openclaw-cluster", "openclaw-recording"} // the shared records come last, which delays the alerts most
	text, err := json.Marshal(map[string]any{"rule_files": []string{files}, "evaluation_interval": cmp.Or(s.evaluateEvery, recordEvery).String(), "group_eval_order": order,
		"tests": []any{map[string]any{"interval": "5s", "input_series": input, "alert_rule_test": checks}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	write(t, file, string(text))
	out, _ := testRules(t, tier.Tool(t, "promtool"), file)
	firing, at, evaluated := make([][]alert, len(moments)), 0, 0
	for _, m := range reportLine.FindAllStringSubmatch(string(out), -1) {
		switch a := (alert{Labels: parseLabels(m[2]), Annotations: parseLabels(m[3])}); {
		case m[1] != "":
			at = int(duration(t, m[1]) / recordEvery)
		case a.Labels["alertname"] == "OpenClawWatchdog":
			evaluated++
		default:
			firing[at] = append(firing[at], a)
		}
	}
	if evaluated != len(moments) || strings.Contains(string(out), "error expanding") {
		t.Fatalf("promtool has made %d of %d evaluations:\n%s", evaluated, len(moments), out[max(0, len(out)-2000):])
	}
	return firing
}
