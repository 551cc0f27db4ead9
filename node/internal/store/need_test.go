package store_test

import (
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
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
			return store.RestoreNeed(private.CollectionOf(n.Buckets()), batch, n.Now(), crdt.Readings{}).Data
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
