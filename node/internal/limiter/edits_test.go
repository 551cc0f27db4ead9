package limiter

import (
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

// without removes the limit "bench" from the node's config, and returns a function that restores it.
func without(t testing.TB, n *Limiter) (back func()) {
	def := n.Find("bench").Definition
	other := def
	other.Name = "other"
	if err := n.Replace([]crdt.Definition{other}, 2); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := n.Replace([]crdt.Definition{def, other}, 3); err != nil {
			t.Fatal(err)
		}
	}
}

func sweepAll(n *Limiter) {
	n.Begin() // end the startup, because a starting node removes no buckets
	for i := range store.Shards {
		n.store.Sweep(i, false)
	}
}

// If a limit is removed from the config and later restored, its earlier usage still counts.
func TestALimitThatIsMissingForAWhileKeepsItsCounts(t *testing.T) {
	n := quietNode(t, 100, "1/h", 1000)
	n.Take("bench", "alice", 30)
	back := without(t, n)
	sweepAll(n)
	back()
	wantLevel(t, n, "alice", 70)
}

// A node that restarts without a limit still loads and stores the limit's buckets, so their usage
// counts when the limit is restored.
func TestARestartWithoutALimitKeepsItsCounts(t *testing.T) {
	first, second, third := quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000)
	first.Take("bench", "alice", 30)
	back := without(t, second)
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	sweepAll(second)
	kept := packAll(t, second.Buckets())
	joinAll(t, third.Buckets(), kept, clockOf(second), second.Now())
	wantLevel(t, third, "alice", 70)
	back()
	wantLevel(t, second, "alice", 70)
}
