package main

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"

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
	debug.SetGCPercent(gcPercent(liveHeap()))
	afterCollection(limitHeapGrowth)
}

// codeBytes is the resident part of the executable, which Go's memory limit does not count.
const codeBytes = 32 << 20

// collectBelow is like limitMemory for --max-memory. Stored data loads even above that, so Go's limit follows a larger heap, up to the container's
// limit. Otherwise the collector would never rest.
func collectBelow(maxMemory, container int64) {
	if maxMemory == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	wanted := min(container, int64(float64(maxMemory)*memoryShare)) - codeBytes
	needed := int64(liveHeap())*9/8 + 16<<20
	debug.SetMemoryLimit(min(container, max(wanted, needed)))
	afterCollection(func() { collectBelow(maxMemory, container) })
}

func liveHeap() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}

func afterCollection(f func()) {
	// The next collection frees this object. It is a pointer because the runtime packs small objects without pointers together.
	runtime.AddCleanup(new(*byte), func(struct{}) { f() }, struct{}{})
}

var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(?:([kmgt])(i?))?b?$`)

// parseMaxMemory returns the value for config.Config.MaxMemory. As in Kubernetes, M is a million bytes, and Mi is 2^20.
func parseMaxMemory(text string) (int64, error) {
	switch text {
	case "", "off", "0":
		return 0, nil
	case "auto":
		return math.MaxInt64, nil
	}
	invalid := fmt.Errorf("--max-memory %q: use a size such as 512MiB or 2GB, auto, or off", text)
	parts := sizePattern.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return 0, invalid
	}
	base := 1000.0
	if parts[3] == "i" {
		base = 1024
	}
	bytes, err := strconv.ParseFloat(parts[1], 64)
	bytes *= math.Pow(base, float64(strings.Index(" kmgt", parts[2])))
	if err != nil || bytes < 1 || bytes >= math.MaxInt64 {
		return 0, invalid
	}
	return int64(bytes), nil
}
