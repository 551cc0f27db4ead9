package alerts

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

// The Prometheus Operator routes alerts by the namespace of their targets.
func TestEveryAlertKeepsTheNamespace(t *testing.T) {
	tier.Full(t)
	promtool, all := tier.Tool(t, "promtool"), rules(t)
	for _, c := range inNamespace(t, testCases(t), func(c testCase) []rule { return c.needs(all) }) {
		if !c.holds(t, promtool, c.needs(all)) {
			t.Errorf("an alert lacks the namespace in %s", c.text)
		}
	}
}

var evalTime = regexp.MustCompile(`"eval_time":"(\w+)"`)

// inNamespace gives the targets of each case a namespace, and expects only that all of their alerts
// have it.
func inNamespace(t *testing.T, cases []testCase, rulesOf func(testCase) []rule) (moved []testCase) {
	for _, c := range cases {
		var entry map[string]any
		if err := json.Unmarshal([]byte(strings.ReplaceAll(c.text, `{job=`, `{namespace=\"limits\",job=`)), &entry); err != nil {
			t.Fatal(err)
		}
		var end time.Duration
		for _, m := range evalTime.FindAllStringSubmatch(c.text, -1) {
			end = max(end, duration(t, m[1]))
		}
		var names []string
		for _, r := range rulesOf(c) {
			names = append(names, r.Alert)
		}
		query := `count_over_time(ALERTS{alertname=~"` + strings.Join(names, "|") + `",job!="",namespace=""}[2d])`
		delete(entry, "alert_rule_test")
		entry["promql_expr_test"] = []labels{{"expr": query, "eval_time": end.String()}}
		text, err := json.Marshal(entry)
		if err != nil {
			t.Fatal(err)
		}
		moved = append(moved, testCase{c.every, string(text)})
	}
	return moved
}
