package alerts

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// Without OPENCLAW_LONG one of so many mutations is tried. Its name decides, so an edit of one rule does not change the sample of the others.
const oneOf = 60

// survivor names the mutations that change nothing, and says why.
var survivor = map[string]string{
	"openclaw:node:info: 1 is 1.5 (0)":                  "topk cuts it to 1",
	"OpenClawAbsent: 1 is 1.5 (0)":                      "the same",
	"openclaw:bucket:configured_rate: [1m] is 120s":     "the window bridges scrapes that fail",
	"openclaw:bucket:configured_capacity: [1m] is 120s": "the same",
	"OpenClawMonitoringFailing: [1m] is 120s":           "the same",
	"OpenClawCertificateExpiring: [1m] is 120s":         "the same",
	"OpenClawReconcileStale: [1m] is 120s":              "the same",
	"OpenClawSnapshotTooOld: [1m] is 120s":              "the same",
	"OpenClawDataDropped: [1m] is 120s":                 "the same",
	"OpenClawLinkFailing: [1m] is 120s":                 "a member that has left is gone before its rate is 0",
	"OpenClawReconcileStale: 0 is 1 (0)":                "0 is never, and nobody had a success in January 1970",
	"OpenClawSnapshotTooOld: 0 is 1 (0)":                "the same",
	"OpenClawReconcileStale: 0 is 1 (2)":                "no interval is a second",
	"OpenClawSnapshotTooOld: 0 is 1 (2)":                "the same",
	"OpenClawClusterSplit: 1 is 1.5 (0)":                "groups are whole",
	"openclaw:node:down: 1 is 0.666667 (0)":             "nobody reads its value",
	"openclaw:node:down: 1 is 0.666667 (2)":             "the same",
	"OpenClawWatchdog: 1 is 1.5 (0)":                    "nobody reads its value",
	"OpenClawWatchdog: 1 is 0.666667 (0)":               "the same",
	"OpenClawTokenBucketEmpty: [30s] is 1s":             "the last sample has to do then",

	`OpenClawEnvoyNoRuleMatches: reason="no_rule" is  (0)`: "the only other reason silences the alert",
}

// A rule that does not do what it says is worse than none. So each rule is removed, each number,
// window, for and operator slipped, each label dropped from a join: some test must see it.
func TestEveryMutationIsCaught(t *testing.T) {
	promtool := tier.Tool(t, "promtool")
	all, n := rules(t), 0
	cases := testCases(t, all)
	cases = append(cases, inNamespace(t, cases, all)...)
	for _, r := range all {
		for _, m := range mutate(r) {
			// TestEveryAlertSaysWhatItIsAbout checks that every alert keeps the label of its cluster.
			dropsCluster := strings.Contains(m.what, "edge_cluster is node, region (") || strings.Contains(m.what, " is node, region, namespace (")
			if name := r.name() + ": " + m.what; survivor[name] == "" && !dropsCluster {
				if n++; seeds.Long() || crc32.ChecksumIEEE([]byte(name))%oneOf == 0 {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						if !slices.ContainsFunc(cases, func(c testCase) bool { return c.catches(t, promtool, m, all) }) {
							t.Errorf("no test notices:\n%s", m.Expr)
						}
					})
				}
			}
		}
	}
	if n < 300 {
		t.Errorf("only %d mutations", n)
	}
}

// mutant is a rule with one thing changed.
type mutant struct {
	rule
	what string // was changed
}

var (
	numbers   = regexp.MustCompile(`(?:^|[\s(])(\d+(?:\.\d+)?)(?:$|[\s,)])`)
	operators = regexp.MustCompile(`\s(==|!=|<|>|and|unless|or|-)\s`)
	lists     = regexp.MustCompile(`\b(?:on|by|without|group_left) \(([^()]+)\)`)
	braces    = regexp.MustCompile(`\{([^{}]+)\}`)
)

// mutate changes one thing of a rule at a time.
func mutate(r rule) []mutant {
	removed := mutant{r, "removed"}
	removed.Expr = ""
	all := []mutant{removed}
	if r.Alert != "" {
		for _, wait := range slips(r.For) {
			m := mutant{r, "for " + wait}
			m.For = wait
			all = append(all, m)
		}
	}
	for _, at := range []string{"[30s]", "[1m]", "[2m]", "[3m]", "[5m]", "[1d]"} { // wherever the rule has it
		if strings.Contains(r.Expr, at) {
			for _, other := range slips(strings.Trim(at, "[]")) {
				m := mutant{r, at + " is " + other}
				m.Expr = strings.ReplaceAll(r.Expr, at, "["+other+"]")
				all = append(all, m)
			}
		}
	}
	for _, kind := range []struct {
		at *regexp.Regexp
		to func(string) []string
	}{
		{numbers, slipNumber}, {operators, flip}, {lists, dropEach}, {braces, dropEach},
	} {
		for n, at := range kind.at.FindAllStringSubmatchIndex(r.Expr, -1) {
			from, to := at[2], at[3]
			for _, other := range kind.to(r.Expr[from:to]) {
				m := mutant{r, fmt.Sprintf("%s is %s (%d)", r.Expr[from:to], other, n)}
				m.Expr = r.Expr[:from] + other + r.Expr[to:]
				all = append(all, m)
			}
		}
	}
	return all
}

// slips are twice and half of a duration; of none, a minute. Half of less than a minute is one scrape.
func slips(text string) []string {
	if text == "0s" {
		return []string{"1m"}
	}
	if text == "15s" { // any shorter wait also lasts one evaluation
		return []string{"30s", "0s"}
	}
	d, _ := time.ParseDuration(strings.Replace(text, "1d", "24h", 1)) // rules_test.go has read it
	half := d / 2
	if half < 30*time.Second {
		half = time.Second
	}
	return []string{fmt.Sprintf("%ds", 2*d/time.Second), fmt.Sprintf("%ds", half/time.Second)}
}

func slipNumber(text string) []string {
	v, _ := strconv.ParseFloat(text, 64) // the pattern's
	if v == 0 {
		return []string{"1"}
	}
	return []string{strconv.FormatFloat(v*1.5, 'g', 6, 64), strconv.FormatFloat(v/1.5, 'g', 6, 64)}
}

func flip(op string) []string {
	return []string{map[string]string{
		"==": "!=", "!=": "==", "<": ">", ">": "<", "and": "unless", "unless": "and", "or": "and", "-": "+",
	}[op]}
}

// dropEach leaves one element of a list out at a time.
func dropEach(list string) (all []string) {
	parts := strings.Split(list, ",")
	for i := range parts {
		all = append(all, strings.TrimSpace(strings.Join(slices.Concat(parts[:i], parts[i+1:]), ",")))
	}
	return all
}

// testCase is one entry of tests: in a file for promtool.
type testCase struct {
	every string // evaluation_interval of its file
	text  string // the entry itself
}

// testCases are those of all files, fast ones first.
func testCases(t *testing.T, known []rule) (all []testCase) {
	t.Helper()
	for _, file := range glob(t, "tests/*_test.yml") {
		var f struct {
			Every string           `yaml:"evaluation_interval"`
			Tests []map[string]any `yaml:"tests"`
		}
		if err := yaml.Unmarshal([]byte(read(t, file)), &f); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, entry := range f.Tests {
			text, err := json.Marshal(entry) // JSON is YAML, and no string in it is mistaken for a number
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, testCase{f.Every, string(text)})
		}
	}
	slices.SortStableFunc(all, func(a, b testCase) int { return len(a.needs(known)) - len(b.needs(known)) })
	return all
}

// catches tells whether the case holds with the rules as they are, and fails with the mutant.
func (c *testCase) catches(t *testing.T, promtool string, m mutant, all []rule) bool {
	loaded := c.needs(all)
	i := slices.IndexFunc(loaded, func(r rule) bool { return r.name() == m.name() })
	if i < 0 {
		return false
	}
	mutated := slices.Clone(loaded)
	if mutated[i] = m.rule; m.Expr == "" {
		mutated = slices.Delete(mutated, i, i+1)
	}
	if c.holds(t, promtool, mutated) {
		return false
	}
	if !c.holds(t, promtool, loaded) {
		t.Errorf("this case fails without a mutation, too:\n%s", c.text)
	}
	return true
}

// needs are the rules that a case asks about, and what those read: promtool is as slow as there
// are rules.
func (c *testCase) needs(all []rule) (loaded []rule) {
	asked := c.text
	for _, r := range slices.Backward(all) { // alerts before what they read, and that in reverse order too
		if regexp.MustCompile(`\b`+r.name()+`\b`).MatchString(asked) || strings.Contains(c.text, "alertname!=") {
			loaded = append(loaded, r)
			asked += " " + r.Expr
		}
	}
	slices.Reverse(loaded)
	return loaded
}

func (c *testCase) holds(t *testing.T, promtool string, loaded []rule) bool {
	t.Helper()
	dir := t.TempDir()
	text, err := json.Marshal(ruleFile{Groups: []ruleGroup{{Name: "all", Rules: loaded}}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "rules.yml"), string(text))
	file := filepath.Join(dir, "test.yml")
	write(t, file, fmt.Sprintf(`{"rule_files": ["rules.yml"], "evaluation_interval": %q, "tests": [%s]}`, c.every, c.text))
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "FAILED") {
		t.Fatalf("promtool: %v\n%s", err, out)
	}
	return err == nil
}
