package store_test

import (
	"slices"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

// Buckets are packed and merged in groups, which reuse their memory. No bucket may be skipped or
// get the slots of another one, wherever a batch ends.
func TestSmallBatchesCarryEveryBucket(t *testing.T) {
	var nodes neighbours
	for range 3 {
		n := quietNode(t, 10_000, "10", 10_000)
		n.store.SetCaughtUp(true)
		nodes = append(nodes, neighbour{n.Buckets(), n})
	}
	keys := benchKeys(2 * store.Shards * store.AheadEntries)
	for from, sender := range nodes[:2] { // so the first copies that the last node receives have two slots
		for i, key := range keys {
			sender.n.Take("bench", key, int64(1+i))
		}
		ids := slices.Insert(sender.Drain(nil, false), 5, store.PosMask, store.SetItem) // add an ID without a bucket, and the set of limits
		for size := 0; len(ids) > 0; size = (size + 97) % 2000 {
			batch, covered := sender.Pack(nil, ids, size)
			ids = ids[covered:]
			if len(batch) > 0 {
				learn(t, nodes[from+1].Buckets, batch)
			}
		}
	}
	for i, key := range keys {
		wantLevel(t, nodes[2].n, key, crdt.Milli(10_000-2*(1+i)))
		if t.Failed() {
			return
		}
		if slots := nodes[2].n.store.EntryOf(key).Slots(); len(slots) != 2 || slots[0].N != int64(1+i)*int64(crdt.Token) {
			t.Fatalf("%s has the slots %v", key, slots)
		}
	}
}
