// Package released builds earlier releases from the history of this repository. Parallel tests must not share a directory.
package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Source extracts a commit below dir, once, and returns its directory. It skips the test if the commit is missing.
func Source(t testing.TB, dir, commit string) string {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		// testnet/test.sh counts these skips by the end of the message.
		t.Skipf("no commit %s here: this needs git, and a clone with its whole history", commit)
	}
	source := filepath.Join(dir, commit)
	if _, err := os.Stat(source); err != nil {
		root := run(t, ".", "git", "rev-parse", "--show-toplevel")
		run(t, root, "git", "archive", "--prefix", commit+"/", "-o", source+".tar", commit)
		run(t, dir, "tar", "-xf", source+".tar")
	}
	return source
}

// Binary builds a commit's openclaw-edge below dir, once, and returns its path.
func Binary(t testing.TB, dir, commit string) string {
	t.Helper()
	source := Source(t, dir, commit)
	binary := filepath.Join(source, "openclaw-edge")
	if _, err := os.Stat(binary); err != nil {
		run(t, source, "go", "build", "-o", binary, "./cmd/openclaw-edge")
	}
	return binary
}

// run runs a command in a directory, and returns its output.
func run(t testing.TB, dir, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
