package main

import (
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// These settings apply to the whole process, so they belong to the program. An embedded node leaves them to its host.

// memoryShare of what a container or a unit may use is the heap's. The rest is for stacks, and for what Go has not given back yet.
const memoryShare = 0.9

// limitMemory has Go collect garbage more often near the limit of the container or unit, instead of being killed there. GOMEMLIMIT comes first.
func limitMemory(log *slog.Logger) {
	limit, err := memlimit.Set(memlimit.WithRatio(memoryShare))
	if err == nil && limit < math.MaxInt64 {
		log.Debug("memory limit", "bytes", limit)
	}
}

// By default, Go lets the heap double between collections. Most of a large node's heap is long-lived buckets, so that would waste half of its memory.
const (
	heapGrowthPercent = 25
	heapGrowthBytes   = 32 << 20 // a small heap may still grow by this much, because frequent collections would save little
)

// gcPercent returns the value of GOGC for a live heap of the given size in bytes. It never exceeds Go's default.
func gcPercent(live uint64) int {
	return int(max(heapGrowthPercent, 100*heapGrowthBytes/max(live, heapGrowthBytes)))
}

// limitHeapGrowth applies gcPercent now and after every collection, unless GOGC is set. A memory limit still applies.
func limitHeapGrowth() {
	if os.Getenv("GOGC") != "" {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64()))
	// The next collection frees this object. It is a pointer because the runtime packs small objects without pointers together.
	runtime.AddCleanup(new(*byte), func(struct{}) { limitHeapGrowth() }, struct{}{})
}
