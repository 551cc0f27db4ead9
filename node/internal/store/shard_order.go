package store

import (
	"fmt"
	"slices"

	"github.com/openclaw/edge/crdt"
)

// orderedEntries is how many entries eachByShard reorders at once. The slots of one shard's share
// then fill more than a page.
const orderedEntries = 64 * Shards

// shardOrder has the buffers of eachByShard.
type shardOrder struct {
	entries []crdt.Entry
	shards  [Shards][]int // indexes into entries
	group   [aheadEntries]crdt.Entry
}

// eachByShard is like eachEntry, but visits runs of entries of one shard. The entries of one key
// keep their order.
//
// Keys and slots lie in memory in the order of their allocation. In the order of a batch, each
// bucket of a shard would have its slots on another page, and every later walk and garbage
// collection would miss the CPU's caches for each bucket.
func (c *Collection) eachByShard(batch []byte, visit func(*crdt.Entry)) error {
	if c.byShard == nil {
		c.byShard = new(shardOrder)
	}
	o := c.byShard
	err := c.loader.Open(batch)
	for more := err == nil; more; {
		more, err = o.read(&c.loader, c.store)
		for _, indexes := range &o.shards {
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
	for i := range o.shards {
		o.shards[i] = o.shards[i][:0]
	}
	for i := range orderedEntries {
		if i == len(o.entries) {
			o.entries = append(o.entries, crdt.Entry{})
		}
		if ok, err := reader.NextInto(&o.entries[i]); !ok {
			return false, err
		}
		shard := &o.shards[shardNumber(s.hash(keyOf(&o.entries[i])))]
		*shard = append(*shard, i)
	}
	return true, nil
}
