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
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node"
)

// These settings apply to the whole process, so they belong to the program. An embedded node leaves
// them to its host.

// memoryShare of what a container or a unit may use is the heap's. The rest is for stacks, and for
// what Go has not given back yet.
const memoryShare = 0.9

// codeBytes is the resident part of the executable, which Go's memory limit does not count.
const codeBytes = 32 << 20

// limitMemory has Go collect garbage more often near --max-memory and the limit of the container or
// unit, instead of being killed there. GOMEMLIMIT comes first. For the rest of the process's life,
// it follows the heap after each collection, and a resize each second.
func limitMemory(maxMemory int64, log *slog.Logger) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limits := memoryLimits{max: maxMemory, share: containerShare()}
	apply := func() {
		limits.container, limits.hard = node.MemoryLimits()
		debug.SetMemoryLimit(limits.forCollector(int64(liveHeap())))
	}
	apply()
	log.Debug("memory limit", "bytes", debug.SetMemoryLimit(-1))
	collected := make(chan struct{}, 1)
	notifyCollections(collected)
	go func() {
		for tick := time.Tick(time.Second); ; apply() {
			select {
			case <-tick:
			case <-collected:
			}
		}
	}()
}

func notifyCollections(collected chan<- struct{}) {
	afterCollection(func() {
		notifyCollections(collected)
		select {
		case collected <- struct{}{}:
		default:
		}
	})
}

// containerShare returns memoryShare, unless AUTOMEMLIMIT has another share. Any other value of
// that, such as "off", gives 0.
func containerShare() float64 {
	text, isSet := os.LookupEnv("AUTOMEMLIMIT")
	if !isSet {
		return memoryShare
	}
	if share, err := strconv.ParseFloat(text, 64); err == nil && share > 0 && share <= 1 {
		return share
	}
	return 0
}

// memoryLimits is what Go's memory limit is derived from. The sizes are in bytes.
type memoryLimits struct {
	max             int64   // --max-memory; 0: off
	container, hard int64   // see node.MemoryLimits
	share           float64 // of the container's limit; 0 ignores that limit
}

// forCollector returns Go's memory limit for a live heap. Stored data loads even above
// --max-memory, so the result follows a larger heap, up to the container's limit. Otherwise the
// collector would never rest.
func (l memoryLimits) forCollector(live int64) int64 {
	const noLimit = 1 << 50 // more than any container has
	container := int64(math.MaxInt64)
	if l.share > 0 && l.container < noLimit {
		container = int64(float64(l.container) * l.share)
	}
	if l.max == 0 {
		return container
	}
	wanted := min(container, int64(float64(min(l.max, l.hard))*memoryShare)) - codeBytes
	needed := live*9/8 + 16<<20
	return min(container, max(wanted, needed))
}

// By default, Go lets the heap double between collections. Most of a large node's heap is
// long-lived buckets, so that would waste half of its memory.
const (
	heapGrowthPercent = 25
	heapGrowthBytes   = 32 << 20 // a small heap may still grow by this much, because frequent collections would save little
)

// gcPercent returns the value of GOGC for a live heap of the given size in bytes. It never exceeds
// Go's default.
func gcPercent(live uint64) int {
	return int(max(heapGrowthPercent, 100*heapGrowthBytes/max(live, heapGrowthBytes)))
}

// limitHeapGrowth applies gcPercent now and after every collection, unless GOGC is set. A memory
// limit still applies.
func limitHeapGrowth() {
	if setGCPercent() {
		afterCollection(limitHeapGrowth)
	}
}

// comingHeap is the live heap that a running restore will leave, in bytes, or 0.
var comingHeap atomic.Uint64

// expectGrowth implements config.Config.Growing. The heap may at once reach the size that it would
// be allowed afterwards, instead of being scanned after each quarter.
func expectGrowth(bytes int64) (done func()) {
	comingHeap.Store(liveHeap() + uint64(bytes))
	setGCPercent()
	return func() {
		comingHeap.Store(0)
		setGCPercent()
	}
}

func setGCPercent() (isSet bool) {
	if os.Getenv("GOGC") != "" {
		return false
	}
	live := max(1, liveHeap())
	heap := max(live, comingHeap.Load())
	goal := heap * uint64(100+gcPercent(heap)) // in hundredths of a byte
	debug.SetGCPercent(int(min(goal/live-100, math.MaxInt32)))
	return true
}

func liveHeap() uint64 {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}

func afterCollection(f func()) {
	// The next collection frees this object. It is a pointer because the runtime packs small
	// objects without pointers together.
	runtime.AddCleanup(new(*byte), func(struct{}) { f() }, struct{}{})
}

var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(?:([kmgt])(i?))?b?$`)

// parseMaxMemory returns the value for config.Config.MaxMemory. As in Kubernetes, M is a million
// bytes, and Mi is 2^20.
func parseMaxMemory(text string) (int64, error) {
	switch text {
	case "off", "0":
		return 0, nil
	case "", "auto":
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
