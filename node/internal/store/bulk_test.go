package store_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/testnet/seeds"
)

// keysIn returns the keys of the limit bench in a batch.
func keysIn(t *testing.T, batch []byte) (keys []string) {
	t.Helper()
	var reader crdt.Unpacker
	err := reader.Open(batch)
	for err == nil {
		var in *crdt.Entry
		if in, err = reader.Next(); in == nil {
			break
		}
		if in.Limit == "bench" {
			keys = append(keys, string(in.Key))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// The keys share one shard, so that a walk needs several strides, and reaches the bound on the
// positions that it scans under one lock.
func TestSaveHasEachBucketOfItsSegmentsOnce(t *testing.T) {
	seeds.Run(t, 3, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := quotaNode(t, crdt.Lifetime)
		var keys []string
		for i := 0; len(keys) < 6000; i++ {
			if key := fmt.Sprint("key-", i); n.store.ShardOf(key) == 0 || i%1000 == 0 {
				keys = append(keys, key)
			}
		}
		live := map[string]bool{}
		for range 3 * len(keys) {
			key := keys[random.IntN(len(keys))]
			if random.IntN(5) == 0 {
				n.store.Forget(key)
				delete(live, key)
			} else {
				n.Adjust("bench", key, 1)
				live[key] = true
			}
		}
		for _, count := range []int{1, 2, 1 + random.IntN(limit.Segments), limit.Segments} {
			segments := random.Perm(limit.Segments)[:count]
			got, want := map[string]int{}, map[string]int{}
			for key := range live {
				if slices.Contains(segments, n.Find("bench").Segment(key)) {
					want[key] = 1
				}
			}
			err := n.Buckets().Save(t.Context(), segments, 1<<12, func(_ int, batch []byte) error {
				for _, key := range keysIn(t, batch) {
					got[key]++
				}
				return nil
			})
			if err != nil || !maps.Equal(got, want) {
				t.Errorf("%d segments: %d keys were saved, want each of %d once (%v)", count, len(got), len(want), err)
			}
		}
	})
}

// A batch has more entries than Restore reorders at once, with different numbers of slots.
func TestRestoreAddsTheUsageOfEachKeyOnce(t *testing.T) {
	seeds.Run(t, 3, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := quotaNode(t, crdt.Lifetime)
		keys := benchKeys(store.OrderedEntries + random.IntN(2)*random.IntN(store.OrderedEntries))
		var used []crdt.Milli
		batch := quotaBackup(len(keys), 1, func(b *crdt.Bucket) {
			for w := range random.IntN(10) {
				b.Raise(crdt.SlotID{Writer: crdt.Writer(2 + w), Serial: 1}, 0, (1+random.Int64N(5))*int64(crdt.Token))
			}
			used = append(used, b.Used()/crdt.Token)
		})
		for i, key := range keys {
			if random.IntN(4) == 0 {
				n.Adjust("bench", key, 7)
				used[i] += 7
			}
		}
		for range 2 {
			if err := n.Buckets().Restore(batch, n.Now(), crdt.Readings{}); err != nil {
				t.Fatal(err)
			}
		}
		for i, key := range keys {
			wantLevel(t, n, key, 100-used[i])
		}
	})
}

// A restore ends with a snapshot, so its new buckets would be written twice. The journal must still
// get every bucket that has a take.
func TestTheJournalSkipsOnlyTheUnusedBucketsOfARestore(t *testing.T) {
	n, keys := quotaNode(t, crdt.Lifetime), benchKeys(4)
	deltas := store.Deltas(&n.Buckets().Collection)
	journal := deltas.Recent()
	n.Take("bench", keys[0], 1)
	if err := n.Buckets().Restore(quotaBackup(len(keys), 1, func(*crdt.Bucket) {}), n.Now(), crdt.Readings{}); err != nil {
		t.Fatal(err)
	}
	n.Take("bench", keys[1], 1)
	sent := n.Buckets().Drain(nil, false)
	n.Take("bench", keys[2], 1)

	var journaled, saved []string
	journal.Next()
	err := journal.Save(1<<16, func(batch []byte, _ [][]byte) error {
		journaled = append(journaled, keysIn(t, batch)...)
		return nil
	})
	slices.Sort(journaled)
	if err != nil || !slices.Equal(journaled, keys[:3]) {
		t.Errorf("the journal has %q, want %q (%v)", journaled, keys[:3], err)
	}
	deltas.Next()
	err = deltas.Save(t.Context(), []delta.Request{{Segments: n.Buckets().Changed()}}, 1<<16, func(_ int, batch []byte) error {
		saved = append(saved, keysIn(t, batch)...)
		return nil
	})
	slices.Sort(saved)
	if err != nil || !slices.Equal(saved, keys) {
		t.Errorf("the snapshot has %q, want %q (%v)", saved, keys, err)
	}
	if !slices.Contains(sent, idOf(n, keys[3])) {
		t.Error("a restored bucket is not sent to peers")
	}
}

// Measure visits only the new buckets of a shard that has grown. Its sum is still that of a full
// count, also if buckets were removed in between.
func TestMeasureFollowsTheTable(t *testing.T) {
	seeds.Run(t, 5, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		n, table := quotaNode(t, crdt.Lifetime), memory.Buckets("bench")
		n.store.SetBudget(memory.NewBudget(1<<30, nil))
		keys, live := benchKeys(1000), 0 // so few that each change of a shard is noticed
		var got int64
		for range 20 {
			next := min(len(keys), max(1, live-50+random.IntN(200)))
			for ; live < next; live++ {
				n.Adjust("bench", keys[live], 1)
			}
			for ; live > next; live-- {
				n.store.Forget(keys[live-1])
			}
			got = n.store.Measure(false).Tables[table]
		}
		if want := n.store.Measure(true).Tables[table]; got != want || want == 0 {
			t.Errorf("%d buckets are measured as %d bytes, want %d", live, got, want)
		}
	})
}

// A record belongs to the bucket before it, also where one run of reordered entries ends.
func TestLoadKeepsRecordsBehindTheirBucket(t *testing.T) {
	seeds.Run(t, 12, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		names := slices.Repeat([]string{"bench"}, 4*store.OrderedEntries)
		for range 3 {
			at := (1+random.IntN(3))*store.OrderedEntries + random.IntN(3) - 1
			names[at] = []string{store.RecordsName, store.TombstoneName}[random.IntN(2)]
		}
		var p crdt.Packer
		for i, name := range names {
			p.Add(&crdt.Definition{Name: name}, strconv.Itoa(i), new(crdt.Bucket), 0, math.MaxInt)
		}
		var order []int
		err := quotaNode(t, crdt.Lifetime).Buckets().EachByShard(p.Take(nil), func(in *crdt.Entry) {
			i, _ := strconv.Atoi(string(in.Key))
			if previous := order[max(0, len(order)-1):]; in.Limit != "bench" && !slices.Equal(previous, []int{i - 1}) {
				t.Errorf("entry %d, of %s, follows %v", i, in.Limit, previous)
			}
			order = append(order, i)
		})
		if slices.IsSorted(order) && names[store.OrderedEntries-1] == "bench" {
			t.Error("no bucket was reordered")
		}
		slices.Sort(order)
		if n := len(order); err != nil || n != len(names) || len(slices.Compact(order)) != n {
			t.Errorf("%d entries were visited, want each of %d once (%v)", n, len(names), err)
		}
	})
}
