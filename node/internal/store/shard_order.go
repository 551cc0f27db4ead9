package store

import (
	"fmt"
	"slices"
	"sync"

	"github.com/openclaw/edge/crdt"
)

// orderedEntries is how many entries eachByShard reorders at once. The slots of one shard's share
// then fill more than a page.
const orderedEntries = 64 * Shards

// shardOrder has the buffers of eachByShard.
type shardOrder struct {
	entries []crdt.Entry
	lists   [Shards + 1][]int // indexes into entries: of each shard, and of those that keep their order
	group   [aheadEntries]crdt.Entry
}

var shardOrders = sync.Pool{New: func() any { return new(shardOrder) }}

// eachByShard is like eachEntry, but visits runs of entries of one shard. The entries of one key
// keep their order, and so do tombstones and records, with the bucket before them.
//
// Keys and slots lie in memory in the order of their allocation. In the order of a batch, each
// bucket of a shard would have its slots on another page, and every later walk and garbage
// collection would miss the CPU's caches for each bucket.
func (c *Collection) eachByShard(batch []byte, visit func(*crdt.Entry)) error {
	o := shardOrders.Get().(*shardOrder)
	defer shardOrders.Put(o)
	err := c.loader.Open(batch)
	for more := err == nil; more; {
		more, err = o.read(&c.loader, c.store)
		for _, indexes := range &o.lists {
			for some := range slices.Chunk(indexes, aheadEntries) {
				group := o.group[:0] // copies, so that visit may replace a bucket's memory with its own
				for _, i := range some {
					group = append(group, o.entries[i])
				}
				c.prefetch(group)
				for i := range group {
					visit(&group[i])
				}
			}
		}
	}
	if err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	return nil
}

// read decodes the next entries, and reports whether more may follow.
func (o *shardOrder) read(reader *crdt.Unpacker, s *Store) (more bool, err error) {
	for i := range o.lists {
		o.lists[i] = o.lists[i][:0]
	}
	n, isOrdered := 0, false
	for ; n < orderedEntries; n++ {
		if n == len(o.entries) {
			o.entries = append(o.entries, crdt.Entry{})
		}
		if more, err = reader.NextInto(&o.entries[n]); !more {
			break
		}
		name := o.entries[n].Limit
		isOrdered = isOrdered || name == recordsName || name == tombstoneName
	}
	for i := range n {
		list := Shards
		if !isOrdered && i < n-1 { // the next entries may be the records of the last bucket
			list = shardNumber(s.hash(keyOf(&o.entries[i])))
		}
		o.lists[list] = append(o.lists[list], i)
	}
	return more, err
}
