package store_test

import (
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

func TestRestoreNeedIsWhatNewQuotaBucketsTake(t *testing.T) {
	topUp := func(b *crdt.Bucket) { b.Raise(crdt.SlotID{Writer: 1, Serial: 1<<31 | 1}, 5000, 0) }
	for name, batch := range map[string][]byte{
		"one writer":    quotaBackup(10, 1, func(*crdt.Bucket) {}),
		"three writers": quotaBackup(10, 3, func(*crdt.Bucket) {}),
		"a top-up":      quotaBackup(10, 1, topUp),
	} {
		n := quotaNode(t, crdt.Lifetime)
		need := func() int64 {
			estimate, err := store.Inspect(&n.Buckets().Collection, batch, n.Now(), crdt.Readings{}, &store.Contents{Unused: map[string]bool{}})
			if err != nil {
				t.Fatal(err)
			}
			return estimate.Data
		}
		estimate := need()
		if err := n.Buckets().Restore(batch, n.Now(), crdt.Readings{}); err != nil {
			t.Fatal(err)
		}
		var used int64
		for _, bytes := range n.store.Measure(true).Tables {
			used += bytes
		}
		if estimate != used || used == 0 {
			t.Errorf("%s: the estimate is %d bytes, and the buckets take %d", name, estimate, used)
		}
		if again := need(); again != 0 {
			t.Errorf("%s: a second restore needs %d bytes, want 0", name, again)
		}
	}
}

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
