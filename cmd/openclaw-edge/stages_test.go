package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// The CI workflow must list every stage of testnet/test.sh, or that stage would never run on a pull
// request. The test gets the stages from the usage message that the script prints for an unknown one.
func TestTheWorkflowRunsEveryStage(t *testing.T) {
	tier.Tool(t, "bash")
	usage, err := exec.CommandContext(t.Context(), "bash", filepath.Join(root, "testnet/test.sh"), "unknown").CombinedOutput()
	stages := regexp.MustCompile(`usage: .* (\[[a-z|]+\])`).FindStringSubmatch(string(usage))
	if err == nil || stages == nil {
		t.Fatalf("an unknown stage: %v\n%s", err, usage)
	}
	workflow, err := os.ReadFile(filepath.Join(root, ".github/workflows/ci.yml"))
	if err != nil {
		t.Fatal(err)
	}
	if want := "stage: " + strings.ReplaceAll(stages[1], "|", ", "); !strings.Contains(string(workflow), want) {
		t.Errorf("ci.yml lacks %q", want)
	}
}
