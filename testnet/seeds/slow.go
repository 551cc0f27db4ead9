package seeds

import "testing"

// SkipSlow leaves a test out of go test -short, because it takes about half a second of CPU time or more, or waits for seconds.
//
// It does not skip under the race detector, which CI runs with -short. A test that is too slow even for that checks testing.Short itself.
func SkipSlow(t testing.TB) {
	t.Helper()
	if testing.Short() && !raceDetector {
		t.Skip("short: it is slow")
	}
}
