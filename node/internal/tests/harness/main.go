package harness

import (
	"runtime/debug"
	"testing"
)

// Main runs a package's tests with less frequent garbage collection. Clusters in virtual time allocate quickly on a small heap, so this saves
// about a seventh of their CPU time. Do not use it in a package whose tests have large heaps.
func Main(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
