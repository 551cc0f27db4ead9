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

// takeWhatIsThere takes token by token, and tells how many there were.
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

// Nothing refills meanwhile: the limit is slow, and the clock stands.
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

// A peer's later generation would hide what is taken from a bucket that begins anew.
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

// What would be the next to go is not worth the place of another: else two nodes that are full would
// bring each other the same buckets with each audit.
func TestAFullNodeKeepsOnlyPeersBucketsThatMayNotGo(t *testing.T) {
	full, peer := quietNode(t, 5, "5/h", 2000), quietNode(t, 5, "5/h", 2000)
	full.Begin()
	flood(t, full, 5000, 1) // so that each shard has some
	peer.Take("bench", "one-token", 1)
	two := "two-tokens" // in a shard that has a bucket to give away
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

// A bucket that took the place of another is not hot by what the other had not taken.
func TestTopKnowsAPlaceTakenOver(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	n.Take("bench", "alice", 1)
	top := n.Top(func() {
		n.store.ForgetAll()
		for i := range 1000 { // some of them in alice's shard, and one in her place
			n.Take("bench", fmt.Sprint("bob-", i), 50)
		}
	})
	if len(top.Hot.First(1)) > 0 {
		t.Errorf("hot: %+v", top.Hot.First(1))
	}
}
