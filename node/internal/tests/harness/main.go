package harness

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// Main runs a package's tests with settings that suit clusters in virtual time. Do not use it in a package whose tests have large heaps.
func Main(m *testing.M) {
	debug.SetGCPercent(400)    // such tests allocate quickly on a small heap, so this saves about a seventh of their CPU time
	if runtime.NumCPU() <= 2 { // a second processor mostly wakes threads, and costs 70% more CPU time
		runtime.GOMAXPROCS(1)
	}
	m.Run()
}
