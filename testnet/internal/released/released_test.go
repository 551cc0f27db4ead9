package released

import (
	"os/exec"
	"strings"
	"testing"
)

func TestTheLastReleaseBuildsAndRuns(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), Binary(t, Last), "version").CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "openclaw-edge ") {
		t.Errorf("version: %v\n%s", err, out)
	}
}
