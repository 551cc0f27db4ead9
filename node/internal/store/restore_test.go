//go:build !race

package store_test

import (
	"testing"

	"github.com/openclaw/edge/crdt"
)

// Garbage makes the collector scan the whole table again, which was a third of a large restore.
// The race detector adds allocations of its own, so this file is built without it.
func TestRestoreAllocatesLittleForEachBucket(t *testing.T) {
	const keys = 30_000
	batch := quotaBackup(keys, 1, func(*crdt.Bucket) {})
	allocations := testing.AllocsPerRun(1, func() {
		n := quotaNode(t, crdt.Lifetime)
		if err := n.Buckets().Restore(batch, n.Now(), crdt.Readings{}); err != nil {
			t.Fatal(err)
		}
		wantLevel(t, n, "key-000000000007", 97)
	})
	if each := allocations / keys; each > 2.5 {
		t.Errorf("%.1f allocations for each bucket, want 2: its key and its slots", each)
	}
}
