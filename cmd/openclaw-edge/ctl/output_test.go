package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestACommandFailsIfItsOutputIsNotWritten(t *testing.T) {
	dir := t.TempDir()
	config := "keys: {org: {header: X-Org}}\nlimits: [{name: api, key: org, capacity: 1, window: lifetime}]\n"
	if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	_, at, stop := startNode(t, dir)
	defer stop()
	node := " --addr " + at.HTTP + " --data-dir " + filepath.Join(dir, "data")
	lines := []string{"keygen", "plan --help", "take api acme" + node, "take api acme" + node} // the second take is denied
	for _, command := range []string{"plan list", "usage org=acme", "usage --all --limit api", "limits", "denials", "members", "status"} {
		lines = append(lines, command+node, command+" -o json"+node)
	}
	for _, line := range lines {
		var errs strings.Builder
		code := run(t.Context(), strings.Fields(line), fullDisk{}, &errs)
		if code != exitFailed || !strings.Contains(errs.String(), syscall.ENOSPC.Error()) {
			t.Errorf("%s: exit code %d, %q", line, code, &errs)
		}
	}
}
