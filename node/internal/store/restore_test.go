package store_test

import (
	"testing"

	"github.com/openclaw/edge/crdt"
)

// quotaBackup returns a batch of a lifetime quota, whose buckets were used by some writers.
func quotaBackup(keys, writers int, change func(*crdt.Bucket)) []byte {
	d := &crdt.Definition{Name: "bench", Window: crdt.Lifetime, Present: crdt.Present{First: crdt.Generations, Count: crdt.Generations}}
	var p crdt.Packer
	for _, key := range benchKeys(keys) {
		var b crdt.Bucket
		for w := range writers {
			b.Charge(d, 0, 3*crdt.Token, crdt.SlotID{Writer: crdt.Writer(1 + w), Serial: 1})
		}
		change(&b)
		p.Add(d, key, &b, 0, 1<<20)
	}
	return p.Take(nil)
}

// Garbage makes the collector scan the whole table again, which was a third of a large restore.
func TestRestoreAllocatesLittleForEachBucket(t *testing.T) {
	const keys = 10_000
	batch := quotaBackup(keys, 1, func(*crdt.Bucket) {})
	allocations := testing.AllocsPerRun(1, func() {
		n := quotaNode(t, crdt.Lifetime)
		if err := n.Buckets().Restore(batch, n.Now(), crdt.Readings{}); err != nil {
			t.Fatal(err)
		}
		wantLevel(t, n, "key-000000000007", 97)
	})
	if each := allocations / keys; each > 3.5 {
		t.Errorf("%.1f allocations for each bucket, want 3: its key, its slots and one copy of them", each)
	}
}
