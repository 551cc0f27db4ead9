//go:build mutations

package sim_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The simulator detects each broken rule of strict limits, such as publishing an entry before its
// commit, or sending it before its sync. The test needs -tags mutations.
func TestStrictBreakagesAreCaught(t *testing.T) {
	root, err := filepath.Abs("../..")
	must(t, err)
	for _, b := range strictBreakages {
		t.Run(b.name, func(t *testing.T) {
			replaced := overlay(t, root, b)
			cmd := exec.Command("go", "test", "-overlay", replaced, "-vet=off", "-count=1", "-timeout=30m", "-run", b.story, "./testnet/sim")
			cmd.Dir = root
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), b.law) {
				t.Errorf("%s does not report %q:\n%s", b.story, b.law, out)
			}
		})
	}
}
