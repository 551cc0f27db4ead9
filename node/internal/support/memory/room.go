package memory

import (
	"math"
	"runtime/metrics"
)

// Room is how many more bytes of heap fit into a node. No field is negative.
type Room struct {
	Limit    int64 // what the process must stay below: --max-memory, or else the hard limit
	Admitted int64 // lasting data, before the node stops admitting new keys. Without --max-memory, it equals Data
	Data     int64 // lasting data, such that a snapshot and a restart still fit
	Working  int64 // all that an operation holds at its peak, including the data that it adds
}

// Room returns what fits now. It reads several files. Working is as of the last garbage collection.
func (b *Budget) Room() Room {
	if b == nil {
		b = new(Budget)
	}
	limit := b.max
	if limit == 0 {
		limit = int64(min(Limit(), math.MaxInt64/16))
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	heap, used := limit-programBytes, b.used()
	room := Room{Limit: limit, Data: max(0, heap*2/3-used), Working: max(0, heap*9/10-max(used, int64(live[0].Value.Uint64())))}
	room.Admitted = room.Data
	if b.max > 0 {
		room.Admitted = max(0, b.Threshold()-used)
	}
	return room
}
