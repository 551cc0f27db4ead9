package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
)

func TestHeapGrowthFollowsTheHeapUnlessGOGCIsSet(t *testing.T) {
	percent := func() uint64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	before := percent()
	t.Cleanup(func() { debug.SetGCPercent(int(before)) })

	large := make([]byte, 256<<20)
	debug.SetGCPercent(70)
	runtime.GC()
	t.Setenv("GOGC", "70")
	limitHeapGrowth()
	if got := percent(); got != 70 {
		t.Fatalf("GOGC=70 was replaced by %d", got)
	}

	t.Setenv("GOGC", "")
	limitHeapGrowth()
	if got := percent(); got != 25 {
		t.Errorf("a large heap may grow by %d%%, want 25%%", got)
	}
	runtime.KeepAlive(large)
	nodetest.Eventually(t, "the heap may grow more once it is small", func() bool { return percent() > 25 })

	t.Setenv("GOGC", "70")
	runtime.GC() // ends the adjustments
}

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 32 << 20: 100, 64 << 20: 50, 128 << 20: 25, 1 << 40: 25} {
		if got := gcPercent(live); got != want {
			t.Errorf("a heap of %d bytes may grow by %d%%, want %d%%", live, got, want)
		}
	}
}
