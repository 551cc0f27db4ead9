//go:build mutations

package model_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The model test must notice the loss of any step.
func TestModelDetectsMutations(t *testing.T) {
	if out, err := playUntilFailure(t, ""); err != nil {
		t.Fatalf("the histories fail without a mutation: %v\n%s", err, out)
	}
	var run, caught int
	for _, m := range mutations {
		t.Run(m.step, func(t *testing.T) {
			run++
			out, _ := playUntilFailure(t, m.writeOverlay(t))
			_, report, found := strings.Cut(out, differsFromModel)
			if !found {
				t.Fatalf("the model test found no difference:\n%s", out)
			}
			caught++
			seed, _, _ := strings.Cut(report, "\n")
			t.Log("caught" + seed)
		})
	}
	t.Logf("caught %d of %d mutations", caught, run)
}

// playUntilFailure builds the model test with an overlay, if one is given, and stops it at the first history that fails.
func playUntilFailure(t *testing.T, overlay string) (string, error) {
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay="+overlay, "-vet=off", "-ldflags=-s -w", "-count=1", "-failfast", "-run", "^TestNodesMatchModel$/nodes=1", ".")
	cmd.Env = append(os.Environ(), "OPENCLAW_LONG=", "OPENCLAW_SEED=", "OPENCLAW_MODEL_SEEDS=100", "OPENCLAW_MODEL_SHRINK=0")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// writeOverlay writes the mutated source, and returns a file for the -overlay flag of the go command.
func (m mutation) writeOverlay(t *testing.T) string {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	path, err := filepath.Abs(filepath.Join(nodeDir, m.file))
	must(err)
	source, err := m.apply()
	must(err)
	dir := t.TempDir()
	mutated, overlay := filepath.Join(dir, "mutated.go"), filepath.Join(dir, "overlay.json")
	must(os.WriteFile(mutated, []byte(source), 0o600))
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{path: mutated}})
	must(err)
	must(os.WriteFile(overlay, text, 0o600))
	return overlay
}
