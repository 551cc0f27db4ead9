package memory

import (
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

// Room returns what fits now. It reads several files, and visits all buckets. Working is as of the
// last garbage collection.
func (b *Budget) Room() Room {
	if b == nil {
		b = new(Budget)
	}
	limit := b.Max()
	if limit == 0 {
		limit = int64(min(hardLimit(), unlimited))
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	sizes := b.sizes(true)
	used := sizes.total(threshold(limit))
	held := max(used, int64(live[0].Value.Uint64())-emptyHeap)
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
