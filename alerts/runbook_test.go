package alerts

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	runbookURL     = "https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#"
	monitoringPage = "../cmd/openclaw-edge/docs/operations/monitoring.md"
)

var alertName = regexp.MustCompile(`\bOpenClaw[A-Z]\w+`)

// Alerts, sections and the links between them are the same set, and each section answers the four questions.
func TestEveryAlertHasItsSection(t *testing.T) {
	text := read(t, "RUNBOOK.md")
	sections := map[string]string{}
	for _, section := range strings.Split(text, "\n## ")[1:] {
		name, rest, _ := strings.Cut(section, "\n")
		sections[name] = rest
	}
	delete(sections, "Five steps for every alert")
	all := alerting(t)
	for _, r := range all {
		if want := runbookURL + strings.ToLower(r.Alert); r.Annotations["runbook_url"] != want {
			t.Errorf("%s: runbook_url %s, want %s", r.Alert, r.Annotations["runbook_url"], want)
		}
		last := 0
		for _, part := range []string{"**Meaning.** ", "**Impact.** ", "**Diagnosis.** ", "\n```", "**Mitigation.** "} {
			at := strings.Index(sections[r.Alert], part)
			if at < last {
				t.Errorf("%s: no section, no %s, or not in its order", r.Alert, part)
			}
			last = at
		}
		delete(sections, r.Alert)
	}
	for name := range sections {
		t.Errorf("section %s is of no alert", name)
	}
	for _, name := range alertName.FindAllString(text+read(t, monitoringPage), -1) {
		if !slices.ContainsFunc(all, func(r rule) bool { return r.Alert == name }) {
			t.Errorf("no alert is called %s", name)
		}
	}
}

// Calls, commands and settings that the text names are those of our programs.
func TestTheRunbookNamesWhatExists(t *testing.T) {
	tier.Integration(t)
	text := read(t, "RUNBOOK.md")
	help, err := exec.CommandContext(t.Context(), process.Binary(t), "--help").CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []struct{ named, in, as string }{
		{"`((?:GET|POST) /[^\\s?`]*)", strings.ReplaceAll(read(t, filepath.Join("..", "node", "internal", "frontend", "httpapi", "route.go")), `", "`, " "), `{"NAME"`},
		{"`openclaw-edge ([a-z]+)", string(help), "\n  NAME "},
		{"`(refill_rate|max_buckets|on_partition|snapshot_every|lease|keys|version|cluster)\\b", read(t, filepath.Join("..", "node", "config", "schema.go")), `yaml:"NAME"`},
	} {
		found := regexp.MustCompile(kind.named).FindAllStringSubmatch(text, -1)
		for _, m := range found {
			if !strings.Contains(kind.in, strings.ReplaceAll(kind.as, "NAME", m[1])) {
				t.Errorf("%s does not exist", m[1])
			}
		}
		if len(found) < 4 {
			t.Errorf("only %q for %s", found, kind.named)
		}
	}
}

func TestNoAdviceHasADestructiveCommand(t *testing.T) {
	destructive := regexp.MustCompile(`.*(--force|openclaw-edge forget).*`)
	for _, file := range append(glob(t, "rules/*.yml"), "RUNBOOK.md") {
		for _, line := range destructive.FindAllString(read(t, file), -1) {
			t.Errorf("%s: %s", file, line)
		}
	}
}
