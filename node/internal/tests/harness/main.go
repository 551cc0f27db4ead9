package harness

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// Main runs a package's tests with settings that suit clusters in virtual time. Do not use it in a
// package whose tests have large heaps.
func Main(m *testing.M) {
	debug.SetGCPercent(400)    // such tests allocate quickly on a small heap, so this saves about a seventh of their CPU time
	if runtime.NumCPU() <= 2 { // a second processor mostly wakes threads, and costs 70% more CPU time
		runtime.GOMAXPROCS(1)
	}
	m.Run()
}

// LongStory moves a test that takes seconds of CPU time to the integration tier, and out of -short.
// The race detector always runs it.
func LongStory(t *testing.T) {
	t.Helper()
	if !HasRaceDetector() {
		tier.Integration(t)
	}
}

// HasRaceDetector reports whether the test was built with -race.
func HasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
