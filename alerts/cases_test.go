package alerts

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

// This file runs single cases of tests/ with only the rules that they need.

// testCase is one entry of tests: in a file for promtool.
type testCase struct {
	every string // evaluation_interval of its file
	text  string // the entry itself
}

// testCases are those of all files.
func testCases(t *testing.T) (all []testCase) {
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
	return all
}

// without returns the case without some of its checks.
func (c *testCase) without(t *testing.T, isDropped func(check map[string]any) bool) testCase {
	t.Helper()
	var entry map[string]any
	if err := json.Unmarshal([]byte(c.text), &entry); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"promql_expr_test", "alert_rule_test"} {
		checks, _ := entry[kind].([]any)
		entry[kind] = slices.DeleteFunc(checks, func(check any) bool { return isDropped(check.(map[string]any)) })
	}
	text, err := json.Marshal(entry)
	if err != nil {
		t.Fatal(err)
	}
	return testCase{c.every, string(text)}
}

// everyAlert marks a query about alerts that it does not name.
const everyAlert = "alertname!="

// needs are the rules that a case asks about, and what those read: promtool is as slow as there
// are rules.
func (c *testCase) needs(all []rule) []rule {
	if strings.Contains(c.text, everyAlert) {
		return all
	}
	return namedIn(c.text, all)
}

var recordName = regexp.MustCompile(`openclaw:[\w:]+`)

// namedIn returns the rules that a text names, and what those read.
func namedIn(text string, all []rule) []rule {
	find := func(text string) []string {
		return append(recordName.FindAllString(text, -1), alertName.FindAllString(text, -1)...)
	}
	names := find(text)
	for i := 0; i < len(names); i++ { // names grows, and a rule may read one that comes after it
		at := slices.IndexFunc(all, func(r rule) bool { return r.name() == names[i] })
		if at >= 0 && slices.Index(names, names[i]) == i {
			names = append(names, find(all[at].Expr+" "+all[at].Annotations["description"])...)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(r rule) bool { return !slices.Contains(names, r.name()) })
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
	out, err := testRules(t, promtool, file)
	if err != nil && !strings.Contains(string(out), "FAILED") {
		t.Fatalf("promtool: %v\n%s", err, out)
	}
	return err == nil
}

func testRules(t *testing.T, promtool, file string) ([]byte, error) {
	cmd := exec.CommandContext(t.Context(), promtool, "test", "rules", file)
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS=1", "GOGC=400") // it is sequential and short-lived
	return cmd.CombinedOutput()
}
