// Package released builds earlier releases from the history of this repository. It is safe for
// concurrent use.
package released

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// Last is the newest release. Tests that need an earlier one run only in the full tier.
const Last = "270fc67"

// building keeps parallel tests from building the same release twice.
var building sync.Mutex

// Source extracts a commit into a temporary directory of the test. It skips the test if the commit
// is missing.
func Source(t testing.TB, commit string) string {
	t.Helper()
	hash := hashOf(t, commit)
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	root := run(t, ".", "git", "rev-parse", "--show-toplevel")
	run(t, root, "git", "archive", "--prefix", "source/", "-o", archive, hash)
	run(t, dir, "tar", "-xf", archive)
	return filepath.Join(dir, "source")
}

// Binary returns the path of a commit's openclaw-edge. It skips the test if the commit is missing.
// The binary is built once for each Go release, and kept in openclaw-edge/releases under the user's
// cache directory, which may be deleted at any time between test runs.
func Binary(t testing.TB, commit string) string {
	t.Helper()
	hash := hashOf(t, commit)
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	name := strings.Join([]string{hash, runtime.Version(), runtime.GOOS, runtime.GOARCH}, "-")
	binary := filepath.Join(cache, "openclaw-edge", "releases", name, "openclaw-edge")

	building.Lock()
	defer building.Unlock()
	if _, err := os.Stat(binary); err != nil {
		build(t, Source(t, commit), binary)
	}
	return binary
}

// build compiles the command in source. The binary appears by a rename, so neither an interrupted
// build nor another process leaves half of one.
func build(t testing.TB, source, binary string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(binary), 0o755); err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(filepath.Dir(binary), "build-*")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	built := filepath.Join(dir, "openclaw-edge")
	run(t, source, "go", "build", "-o", built, "./cmd/openclaw-edge")
	if err := os.Rename(built, binary); err != nil {
		t.Fatal(err)
	}
}

// hashOf returns a commit's full hash, or skips the test.
func hashOf(t testing.TB, commit string) string {
	t.Helper()
	if commit != Last {
		tier.Full(t)
	}
	tier.Integration(t)
	hash, err := exec.Command("git", "rev-parse", "--verify", commit+"^{commit}").Output()
	if err != nil {
		t.Skipf("no commit %s here: this needs git, and a clone with its whole history, from git fetch --unshallow", commit)
	}
	return strings.TrimSpace(string(hash))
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
