package main

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// In a package, all links of the manual and the runbook work. The pages for contributors lose only
// their links to source files.
func TestLinksOfTheShippedManualWork(t *testing.T) {
	shipped := filepath.Join(t.TempDir(), "manual")
	if out, err := exec.CommandContext(t.Context(), tier.Tool(t, "bash"), "deploy/manual.sh", shipped).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	relativeLink := regexp.MustCompile(`\]\(([^)\s#:]+)[#)]`)
	for name, text := range documents(t) {
		isForUsers := strings.HasPrefix(name, "cmd/openclaw-edge/") || name == "alerts/RUNBOOK.md"
		for _, m := range relativeLink.FindAllStringSubmatch(withoutBlocks(text), -1) {
			if !isForUsers && path.Ext(m[1]) != ".md" {
				continue
			}
			if _, err := os.Stat(filepath.Join(shipped, path.Dir(name), m[1])); err != nil {
				t.Errorf("%s links to %s; add it to deploy/manual.sh", name, m[1])
			}
		}
	}
}
