package main

import (
	"math"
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
	done := expectGrowth(3 * int64(liveHeap()))
	if got := percent(); got < 390 || got > 410 { // the live heap varies a little between collections
		t.Errorf("before it becomes four times as large, a heap may grow by %d%%, want 400%%", got)
	}
	done()
	nodetest.Eventually(t, "the heap may grow by 25% again", func() bool { return percent() == 25 })
	runtime.KeepAlive(large)
	nodetest.Eventually(t, "the heap may grow more once it is small", func() bool { return percent() > 25 })

	t.Setenv("GOGC", "70")
	runtime.GC() // ends the adjustments
}

func TestTheCollectorsLimit(t *testing.T) {
	const mib, none = 1 << 20, 1 << 56
	for name, c := range map[string]struct {
		limits     memoryLimits
		live, want int64
	}{
		"no limit":               {memoryLimits{0, none, 8000 * mib, memoryShare}, 0, math.MaxInt64},
		"a container":            {memoryLimits{0, 1000 * mib, 1000 * mib, memoryShare}, 0, 900 * mib},
		"AUTOMEMLIMIT=off":       {memoryLimits{0, 1000 * mib, 1000 * mib, 0}, 0, math.MaxInt64},
		"auto in a container":    {memoryLimits{math.MaxInt64, 1000 * mib, 1000 * mib, memoryShare}, 0, 868 * mib},
		"auto on a machine":      {memoryLimits{math.MaxInt64, none, 1000 * mib, memoryShare}, 0, 868 * mib},
		"a size":                 {memoryLimits{100 * mib, 1000 * mib, 1000 * mib, memoryShare}, 0, 58 * mib},
		"a heap above the size":  {memoryLimits{100 * mib, 1000 * mib, 1000 * mib, memoryShare}, 160 * mib, 196 * mib},
		"a heap above all sizes": {memoryLimits{100 * mib, 1000 * mib, 1000 * mib, memoryShare}, 950 * mib, 900 * mib},
	} {
		if got := c.limits.forCollector(c.live); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 32 << 20: 100, 64 << 20: 50, 128 << 20: 25, 1 << 40: 25} {
		if got := gcPercent(live); got != want {
			t.Errorf("a heap of %d bytes may grow by %d%%, want %d%%", live, got, want)
		}
	}
}

func TestParseMaxMemory(t *testing.T) {
	for text, want := range map[string]int64{"": 1<<63 - 1, "off": 0, "auto": 1<<63 - 1, "512MiB": 512 << 20, "512Mi": 512 << 20, "1.5GiB": 3 << 29, "550 MB": 550e6, "2g": 2e9, "67108864": 64 << 20} {
		if got, err := parseMaxMemory(text); got != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"-1GiB", "50%", "MiB", "0MiB", "1e9", "99999999TiB", "lots"} {
		if got, err := parseMaxMemory(text); err == nil {
			t.Errorf("%q is accepted as %d", text, got)
		}
	}
}

func FuzzParseMaxMemory(f *testing.F) {
	f.Add("8388607.9999999999TiB")
	f.Fuzz(func(t *testing.T, text string) {
		if got, _ := parseMaxMemory(text); got < 0 {
			t.Errorf("%q overflows to %d", text, got)
		}
	})
}
