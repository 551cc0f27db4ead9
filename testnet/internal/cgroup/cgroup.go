// Package cgroup gives a test's processes a memory limit that the kernel enforces.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
)

// WithMemory creates a child of the test's memory cgroup, and returns a shell command that moves
// its shell there. The cgroup is removed when the test ends, so create it before its processes. The
// result is false where none can be created, as with cgroup v2.
func WithMemory(t testing.TB, bytes int) (enter string, ok bool) {
	t.Helper()
	groups, _ := os.ReadFile("/proc/self/cgroup") // without it, nothing matches
	own := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(groups)
	if own == nil {
		return "", false
	}
	dir, err := os.MkdirTemp("/sys/fs/cgroup/memory"+string(own[1]), "openclaw-")
	if err != nil {
		return "", false
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	err = errors.Join(
		os.Chmod(dir, 0o755), // an unprivileged node reads its limit
		os.WriteFile(dir+"/memory.limit_in_bytes", fmt.Append(nil, bytes), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	t.Log("a node runs in a cgroup")
	return fmt.Sprintf("echo $$ > '%s/cgroup.procs'", dir), true
}
