package seeds

import (
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// SkipSlow leaves a test out of go test -short, because it takes about half a second of CPU time or
// more, or waits for seconds.
//
// The race detector runs with -short, and includes the test only in the full tier. A test that is
// too slow even for that checks testing.Short itself.
func SkipSlow(t testing.TB) {
	t.Helper()
	if testing.Short() && !(raceDetector && tier.IsFull(t)) {
		t.Skip("it is slow; run go test without -short")
	}
}
