package memory

import (
	"runtime"
	"runtime/metrics"
	"sort"
)

// Room is how many more bytes of heap fit into a node. No field is negative.
type Room struct {
	Limit    int64 // what the process must stay below: --max-memory, or else the hard limit
	Admitted int64 // lasting data, before the node is full. Without --max-memory, it equals Data
	Data     int64 // lasting data, such that a snapshot and a restart still fit
	Working  int64 // all that an operation holds at its peak, including the data that it adds
}

// Room returns what fits now. It reads several files, and visits all buckets. heap is what the whole
// process holds. If it is 0, only the node's data counts.
func (b *Budget) Room(heap int64) Room {
	if b == nil {
		b = new(Budget)
	}
	limit := b.Max()
	if limit == 0 {
		limit = int64(min(hardLimit(), unlimited))
	}
	sizes := b.sizes(true)
	used := sizes.total(threshold(limit))
	held := max(used, heap-emptyHeap)
	room := Room{Limit: limit, Data: max(0, heapPart(limit, lastingPart)-used), Working: max(0, heapPart(limit, workingPart)-held)}
	room.Admitted = room.Data
	if b.Max() > 0 {
		room.Admitted = 1024 * int64(sort.Search(int(room.Data/1024), func(kib int) bool {
			added, after := 1024*int64(kib), sizes
			after.Saved += SavedBytes(added)
			return after.load(used+added) >= threshold(limit)
		}))
	}
	return room
}

// heldHeap runs a garbage collection, and returns the heap that the process holds. The collector
// counts all that is allocated while it runs as live, so that is left out.
func heldHeap() int64 {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	before := samples[0].Value.Uint64()
	runtime.GC()
	metrics.Read(samples)
	return max(0, int64(samples[1].Value.Uint64())-int64(samples[0].Value.Uint64()-before))
}
