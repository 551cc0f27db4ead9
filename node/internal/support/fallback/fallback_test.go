package fallback_test

import (
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/support/fallback"
	"github.com/openclaw/edge/testnet/tier"
)

func TestBucketsRefillUpToTheirCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var buckets fallback.Buckets
		for i, step := range []struct{ sleep, wait time.Duration }{{0, 0}, {0, 0}, {0, 4}, {3, 1}, {1, 0}, {0, 4}, {999, 0}, {0, 0}, {0, 4}} {
			time.Sleep(step.sleep * time.Second)
			if _, wait := buckets.Take("api", "ann", fallback.Size{Capacity: 2, PerSecond: 0.25}); wait != step.wait*time.Second {
				t.Fatalf("step %d: wait %v, want %d s", i, wait, step.wait)
			}
		}
	})
}

func TestAMillionKeysLeaveMemoryFlat(t *testing.T) {
	tier.Integration(t)
	var buckets fallback.Buckets
	allows := func(key string) bool {
		refund, _ := buckets.Take("api", key, fallback.Size{Capacity: 1, PerSecond: 1e-6})
		return refund != nil
	}
	heapAfter := func(from, to int) uint64 {
		for i := from; i < to; i++ {
			if !allows(strconv.Itoa(i)) || i%20_000 == 0 && allows("abuser") {
				t.Fatalf("at key %d, a new visitor was denied or the abuser was allowed", i)
			}
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	allows("abuser")
	early, late := heapAfter(0, 100_000), heapAfter(100_000, 1_000_000)
	if late > early+900_000 { // one byte for each key
		t.Errorf("the heap grew from %d to %d bytes", early, late)
	}
	runtime.KeepAlive(&buckets)
}
