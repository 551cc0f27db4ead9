package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/store"
)

// A flood makes a node evict a bucket repeatedly, while its peer keeps it. The node opens another
// slot each time. Its earlier slots count as dead, although it is still running.
func TestSlotsLeftBehindByAFloodStartANewGeneration(t *testing.T) {
	flooded, peer := quietNode(t, 100, "10", 1000), quietNode(t, 100, "10", 1000)
	flooded.store.SetCaughtUp(true)
	peer.store.SetCaughtUp(true)
	taken := 0
	for range 40 {
		d, err := flooded.Take("bench", "alice", 1)
		if err != nil || !d.Allowed {
			t.Fatal(d, err)
		}
		taken++
		deliver(t, peer, flooded, "alice")
		flooded.store.ForgetAll()
	}
	b, _ := peer.Look("bench", "alice")
	if len(b.Slots) != taken || b.Level != crdt.Milli(100-taken)*crdt.Token {
		t.Fatalf("%d slots, level %d: a slot was written to twice", len(b.Slots), b.Level)
	}
	deliver(t, flooded, peer, "alice")
	v := &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1", Writer: uint64(flooded.cfg.Writer)}}}
	v.Phase = gossip.Synced
	flooded.refill.Local.Store(1)
	flooded.store.NoteReach(v, &refill.Authority{Reachable: 1}, true)
	flooded.refill.Local.Add(2 * int64(flooded.cfg.Lease))
	e := flooded.store.EntryOf("alice")
	if !flooded.store.MayRegenerate(v, e) {
		t.Errorf("%d slots, one of them in use, and no new generation", len(e.Slots()))
	}
	theNextWaits(t, flooded, v, e)
}

// Compacting a bucket discards the takes that the node has not received. So a node compacts only
// after it has caught up, and has reached every member for the last two gossip leases.
func theNextWaits(t *testing.T, n *node, v *gossip.View, e *store.Entry) {
	t.Helper()
	all, lease := &refill.Authority{Reachable: 1}, int64(n.cfg.Lease)
	for _, c := range []struct {
		why   string
		wrong func() // breaks one condition of a compaction
		mend  func()
	}{
		{"a member is not reached", func() { all.Reachable = 0 }, func() { all.Reachable = 1 }},
		{"the first sync is not done", func() { v.Phase = gossip.Syncing }, func() { v.Phase = gossip.Synced }},
		{"the node has not caught up", func() { n.store.SetCaughtUp(false) }, func() { n.store.SetCaughtUp(true) }},
	} {
		c.wrong()
		n.store.NoteReach(v, all, n.CaughtUp())
		n.refill.Local.Add(10 * lease)
		if n.store.MayRegenerate(v, e) {
			t.Errorf("%s, and a generation may start", c.why)
		}
		c.mend()
		n.store.NoteReach(v, all, n.CaughtUp())
		n.refill.Local.Add(2*lease - 1)
		n.store.NoteReach(v, all, n.CaughtUp())
		if n.store.MayRegenerate(v, e) {
			t.Errorf("%s until just now, and a generation may start", c.why)
		}
		n.refill.Local.Add(1)
		if !n.store.MayRegenerate(v, e) {
			t.Errorf("two leases after %s no generation may start", c.why)
		}
	}
}

// A node may need a new slot serial after an eviction. Serials have only 32 bits for the life of a
// process, so a flood of keys must not use them up.
func TestAFloodDoesNotUseUpTheSerials(t *testing.T) {
	n := quietNode(t, 100, "1000000", 256)
	const strangers = 100_000
	for i := range strangers {
		n.Take("bench", fmt.Sprint("stranger-", i), 1)
		n.refill.Shown[crdt.Quorum].Add(1e6)
	}
	evicted := n.Stats().Limits[0].EvictedMemory
	t.Logf("%d evictions, serial %d", evicted, n.store.Serial())
	if evicted < strangers/2 || uint64(n.store.Serial()) > evicted/16 {
		t.Errorf("%d evictions raised the serial to %d", evicted, n.store.Serial())
	}
}

// When a limit is near max_buckets, the sweep evicts its unused buckets in all shards, so the next
// new key gets a bucket of its own.
func TestTheSweepMakesRoom(t *testing.T) {
	n := quietNode(t, 100, "10", 100)
	for i := range 100 {
		n.Take("bench", fmt.Sprint("old-", i), 1)
	}
	n.Begin()
	n.refill.Shown[crdt.Quorum].Store(int64(time.Minute)) // all buckets have refilled
	for i := range store.Shards {
		n.store.Sweep(i, false)
	}
	for i := range 10 {
		n.Take("bench", fmt.Sprint("new-", i), 100)
	}
	if st := n.Stats().Limits[0]; st.Overflow != 0 || st.EvictedMemory == 0 {
		t.Errorf("%d of 10 strangers shared the overflow bucket; %d buckets made room", st.Overflow, st.EvictedMemory)
	}
}

// All nodes must choose the same node to compact a bucket, also during an upgrade.
func TestTheOwnerOfAKeyNeverChanges(t *testing.T) {
	v, owners := &gossip.View{Members: []gossip.Member{{Node: "ap-1"}, {Node: "eu-1"}, {Node: "us-1"}}}, ""
	for _, key := range []string{"alice", "bob", "kim", "203.0.113.7", "tenant-7", "a", "b", "c"} {
		owners += store.Owner(v.Members, key)[:2] + " "
	}
	if want := "us ap us ap ap ap us ap "; owners != want {
		t.Errorf("%s, want %s", owners, want)
	}
}
