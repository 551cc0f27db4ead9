package alerts

import (
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// Without OPENCLAW_LONG one of so many mutations is tried. Its name decides, so an edit of one rule does not change the sample of the others.
const oneOf = 60

// survivor names the mutations that change nothing, and says why.
var survivor = map[string]string{
	"openclaw:node:info: 1 is 1.5 (0)":                "topk cuts it to 1",
	"openclaw:node:info_with_namespace: 1 is 1.5 (0)": "the same",
	"OpenClawAbsent: 1 is 1.5 (0)":                    "the same",
	"OpenClawReconcileStale: 0 is 1 (0)":              "0 is never, and nobody had a success in January 1970",
	"OpenClawSnapshotTooOld: 0 is 1 (0)":              "the same",
	"OpenClawClusterSplit: 1 is 1.5 (0)":              "groups are whole",
	"OpenClawStoreFallbackFailing: 2 is 1.33333 (2)":  "changes are whole",
	"OpenClawWatchdog: 1 is 1.5 (0)":                  "nobody reads its value",
	"OpenClawWatchdog: 1 is 0.666667 (0)":             "the same",

	`OpenClawEnvoyNoRuleMatches: reason="no_rule" is  (0)`: "the only other reason silences the alert",
}

// A rule that does not do what it says is worse than none. So each rule is removed, each number,
// window, for and operator slipped, each label dropped from a join: some test must see it.
func TestEveryMutationIsCaught(t *testing.T) {
	promtool := tier.Tool(t, "promtool")
	t.Setenv("TMPDIR", nodetest.Disk(t)) // promtool creates and syncs a database for each case
	all := rules(t)
	cases := testCases(t)
	cases = append(cases, inNamespace(t, cases, func(c testCase) []rule { return namedIn(c.text, all) })...)
	unused, total := maps.Clone(survivor), 0
	for _, r := range all {
		var mutants []mutant
		for _, m := range mutate(r) {
			name := r.name() + ": " + m.what
			delete(unused, name)
			// TestEveryAlertSaysWhatItIsAbout checks that every alert keeps the label of its cluster.
			dropsCluster := r.Alert != "" && withoutCluster.MatchString(m.Expr)
			if survivor[name] == "" && !dropsCluster {
				if total++; seeds.Long() || crc32.ChecksumIEEE([]byte(name))%oneOf == 0 {
					mutants = append(mutants, m)
				}
			}
		}
		if len(mutants) > 0 {
			t.Run(r.name(), func(t *testing.T) {
				t.Parallel()
				catchAll(t, promtool, mutants, trialsOf(t, r.name(), cases, all))
			})
		}
	}
	if total < 300 || len(unused) > 0 {
		t.Errorf("%d mutations, and these survivors are not among them: %q", total, unused)
	}
}

// catchAll expects each mutant of one rule to fail a trial.
func catchAll(t *testing.T, promtool string, mutants []mutant, trials []*trial) {
	for _, m := range mutants {
		t.Run(m.what, func(t *testing.T) {
			i := slices.IndexFunc(trials, func(c *trial) bool { return !c.holds(t, promtool, m.among(c.loaded)) })
			if i < 0 {
				t.Fatalf("no test notices %q:\n%s", m.name()+": "+m.what, m.Expr)
			}
			c := trials[i]
			if c.caught == 0 && !c.holds(t, promtool, c.loaded) {
				t.Fatalf("this case fails without a mutation, too:\n%s", c.text)
			}
			c.caught++ // so it is likely to catch the next one
			slices.SortStableFunc(trials, func(a, b *trial) int { return b.caught - a.caught })
		})
	}
}

// trial is the part of a case that depends on one rule.
type trial struct {
	testCase
	loaded []rule
	caught int // mutants so far
}

// trialsOf returns the trials of a rule. Those that name it come first, and then those that load few rules.
func trialsOf(t *testing.T, name string, cases []testCase, all []rule) (trials []*trial) {
	isMutated := func(r rule) bool { return r.name() == name }
	isAboutOthers := func(check map[string]any) bool {
		question := fmt.Sprintln(check["expr"], check["alertname"])
		asked := namedIn(question, all)
		return len(asked) > 0 && !strings.Contains(question, everyAlert) && !slices.ContainsFunc(asked, isMutated)
	}
	for _, c := range cases {
		if slices.ContainsFunc(namedIn(c.text, all), isMutated) {
			part := c.without(t, isAboutOthers)
			trials = append(trials, &trial{testCase: part, loaded: namedIn(part.text, all)})
		}
	}
	rank := func(c *trial) int {
		if strings.Contains(c.text, name) {
			return len(c.loaded)
		}
		return len(all) + len(c.loaded)
	}
	slices.SortStableFunc(trials, func(a, b *trial) int { return rank(a) - rank(b) })
	return trials
}

// mutant is a rule with one thing changed.
type mutant struct {
	rule
	what string // was changed
}

// among returns the rules with the mutant in place of its original.
func (m *mutant) among(all []rule) (mutated []rule) {
	for _, r := range all {
		if r.name() == m.name() {
			r = m.rule
		}
		if r.Expr != "" {
			mutated = append(mutated, r)
		}
	}
	return mutated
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
