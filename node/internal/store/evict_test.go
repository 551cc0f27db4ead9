package store_test

import (
	"fmt"
	"testing"

	"github.com/openclaw/edge/crdt"
)

func flood(t *testing.T, n *node, keys int, cost int64) {
	t.Helper()
	for i := range keys {
		if _, err := n.Take("bench", fmt.Sprint("invented-", i), cost); err != nil {
			t.Fatal(err)
		}
	}
}

// takeWhatIsThere takes one token at a time until it is denied, and returns how many it got.
func takeWhatIsThere(t *testing.T, n *node, key string) (taken int) {
	t.Helper()
	for {
		d, err := n.Take("bench", key, 1)
		if err != nil {
			t.Fatal(err)
		}
		if !d.Allowed {
			return taken
		}
		taken++
	}
}

// Nothing refills meanwhile: the rate is low, and the clock is stopped.
func TestUsersAreServedAfterAFloodOfKeys(t *testing.T) {
	const most = 10_000
	n := quietNode(t, 5, "5/h", most)
	flood(t, n, 3*most, 1)
	served := 0
	for i := range 100 {
		if d, err := n.Take("bench", fmt.Sprint("user-", i), 1); err == nil && d.Allowed {
			served++
		}
	}
	if served < 99 {
		t.Errorf("%d of 100 users served", served)
	}
}

func TestAForgottenBucketGivesAtMostOneTokenMore(t *testing.T) {
	for before := range 6 {
		n := quietNode(t, 5, "5/h", 1000)
		for range before {
			n.Take("bench", "alice", 1)
		}
		flood(t, n, 10_000, 1)
		if sum := before + takeWhatIsThere(t, n, "alice"); sum > 6 {
			t.Errorf("%d taken before the flood, %d in all, of 5", before, sum)
		}
	}
}

// A compacted bucket must not be evicted: peers have a later generation, and would ignore the takes from a new bucket.
func TestAFloodDoesNotHideTakesBehindAGeneration(t *testing.T) {
	flooded, peer := quietNode(t, 5, "5/h", 1000), quietNode(t, 5, "5/h", 1000)
	flooded.Take("bench", "alice", 1)
	e := flooded.store.EntryOf("alice")
	e.Regenerate(&flooded.Find("bench").Definition, 0)
	deliver(t, peer, flooded, "alice")
	flood(t, flooded, 10_000, 1)
	taken := 1 + takeWhatIsThere(t, flooded, "alice")
	deliver(t, flooded, peer, "alice")
	if taken += takeWhatIsThere(t, flooded, "alice"); taken > 6 {
		t.Errorf("%d taken, of 5", taken)
	}
}

// A full node ignores a peer's bucket that it would evict next. Otherwise two full nodes would send each other the same buckets each time they compare
// checksums.
func TestAFullNodeKeepsOnlyPeersBucketsThatMayNotGo(t *testing.T) {
	full, peer := quietNode(t, 5, "5/h", 2000), quietNode(t, 5, "5/h", 2000)
	full.Begin()
	flood(t, full, 5000, 1) // so that every shard has buckets
	peer.Take("bench", "one-token", 1)
	two := "two-tokens" // the key must be in a shard that has an evictable bucket
	for i := 0; full.store.BucketsBeside(two) == 0; i++ {
		two = fmt.Sprint("two-tokens-", i)
	}
	peer.Take("bench", two, 2)
	before := full.Stats().Limits[0].EvictedMemory
	deliver(t, full, peer, "one-token")
	if full.store.EntryOf("one-token") != nil || full.Stats().Limits[0].EvictedMemory != before {
		t.Error("a bucket that may go took another's place")
	}
	deliver(t, full, peer, two)
	if b, _ := full.Look("bench", two); b.Level != 3*crdt.Token {
		t.Errorf("of a bucket with two tokens taken the level is %d", b.Level)
	}
}

// If a bucket reuses the table position of an evicted one, the difference between their takes must not make it a hot key.
func TestTopKnowsAReusedPosition(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	n.Take("bench", "alice", 1)
	top := n.Top(func() {
		n.store.ForgetAll()
		for i := range 1000 { // some keys land in alice's shard, and one reuses her bucket's position
			n.Take("bench", fmt.Sprint("bob-", i), 50)
		}
	})
	if len(top.Hot.First(1)) > 0 {
		t.Errorf("hot: %+v", top.Hot.First(1))
	}
}
