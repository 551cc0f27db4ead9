// Package tier decides which tests run. Each tier includes the ones before it:
//
//	unit          go test ./...               needs only Go
//	integration   bash testnet/test.sh        real processes and other programs
//	full          bash testnet/test.sh full   long stories, all seeds and older releases
//
// OPENCLAW_TIER names the tier. Without it, the tier is unit, except that it is full with
// OPENCLAW_LONG, for tests that are selected with -run or -bench, and for the tests of other modules.
package tier

import (
	"flag"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

const (
	unit = iota
	integration
	full
)

var tiers = []string{"unit", "integration", "full"}

// Integration skips a test in the unit tier, and with -short. It is for tests that start a process
// or have deadlines on the real clock.
func Integration(t testing.TB) {
	t.Helper()
	if testing.Short() || current(t) < integration {
		skip(t, "bash testnet/test.sh") // the script finds the tests that it has to run by this message
	}
}

// Full skips a test below the full tier. It is for tests that take too long to run for each change.
func Full(t testing.TB) {
	t.Helper()
	if !IsFull(t) {
		skip(t, "bash testnet/test.sh full")
	}
}

// IsFull reports whether the tier is full. Below it, a test may run a sample of its cases.
func IsFull(t testing.TB) bool {
	t.Helper()
	return current(t) == full
}

// Tool returns the path of a program that has one of the names. It calls Integration first, and
// Missing if there is no such program.
func Tool(t testing.TB, names ...string) string {
	t.Helper()
	Integration(t)
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	Missing(t, "%s is not installed", names[0])
	return ""
}

// Missing skips a test that lacks something that CI provides, such as a program or root. With
// TESTNET_NO_SKIPS, it fails the test.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("TESTNET_NO_SKIPS") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format+"; as root, bash testnet/test.sh provides what is missing", args...)
}

func skip(t testing.TB, command string) {
	t.Helper()
	name, _, _ := strings.Cut(t.Name(), "/")
	t.Skipf("runs with %s, or with go test -run '^%s$'", command, name)
}

// current reads the environment at each call. The cache of go test does not notice a variable that
// is read before the tests start.
func current(t testing.TB) int {
	t.Helper()
	if name := os.Getenv("OPENCLAW_TIER"); name != "" {
		if !slices.Contains(tiers, name) {
			t.Fatalf("OPENCLAW_TIER is %q; use one of %s", name, strings.Join(tiers, ", "))
		}
		return slices.Index(tiers, name)
	}
	selected := hasFlag("test.run") || hasFlag("test.bench")
	if selected || os.Getenv("OPENCLAW_LONG") != "" || !inThisModule() {
		return full
	}
	return unit
}

func hasFlag(name string) bool {
	f := flag.Lookup(name)
	return f != nil && f.Value.String() != ""
}

// inThisModule is false in the tests of a program that imports a package such as testnet/process.
// They have not asked for tiers.
func inThisModule() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && info.Main.Path == "github.com/openclaw/edge"
}
