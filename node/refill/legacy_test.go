package refill

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/seeds"
)

// halfway returns a cluster of three nodes, of which only the first has been upgraded.
func halfway(t *testing.T) (w *world, newer *node) {
	w = newWorld(t, 3)
	for i, n := range w.nodes {
		n.version = 1 - min(i, 1)
		w.start(n, Saved{})
	}
	w.meet()
	w.pass(10 * time.Second)
	return w, w.nodes[0]
}

// A newer node uses the old clock while it hears an older node. A peer that sends the new header
// format does not count as older, even before its version is known.
func TestWhoCountsAsOlder(t *testing.T) {
	if _, newer := halfway(t); !newer.mixed {
		t.Error("it takes two older nodes for newer ones")
	}
	w := newWorld(t, 2)
	v := w.view(w.nodes[0])
	v.Members[1].Version = 0
	w.nodes[0].Tick(w.now, v)
	if w.nodes[0].mixed {
		t.Error("it takes a newer node for an older one")
	}
}

// A newer node that starts among older nodes learns their clock, and is not ready until it has.
func TestWhoStartsBesideOlderNodes(t *testing.T) {
	w, newer := halfway(t)
	w.start(newer, Saved{})
	w.meet()
	w.pass(time.Second)
	if a, b := newer.Reading(crdt.Quorum), w.nodes[1].Reading(crdt.Quorum); !newer.Informed() || a < b-crdt.Instant(2*round) {
		t.Errorf("informed %v, at %v, and the others at %v", newer.Informed(), time.Duration(a), time.Duration(b))
	}
}

// An older node with an empty disk joins a cluster that has long had only newer nodes. The refill
// clock continues from its current reading.
func TestAnOlderNodeJoinsNewerOnes(t *testing.T) {
	w := newWorld(t, 3)
	w.pass(time.Minute)
	w.nodes[2].version = 0
	w.start(w.nodes[2], Saved{})
	w.meet()
	w.pass(5 * time.Second)
	w.want("beside an older node", w.grows(crdt.Quorum, 20*time.Second), 20, 20, 20)
	if a, b := w.nodes[0].Reading(crdt.Quorum), w.nodes[2].Reading(crdt.Quorum); b < a-crdt.Instant(2*round) {
		t.Errorf("it is at %v, and the others at %v", time.Duration(b), time.Duration(a))
	}
}

// In the first release, the clock is the sum of one part per node. Two nodes that do not hear each
// other learn each other's part from the third node.
func TestPartsGoRound(t *testing.T) {
	w, _ := halfway(t)
	w.link = func(from, to string) bool { return from == "n1" || to == "n1" }
	w.want("a broken link", w.grows(crdt.Quorum, 20*time.Second), 20, 20, 20)
}

// The older header format also says which members a node reaches, so that other nodes can relay
// what it cannot receive directly.
func TestOlderNodesKnowWhoReachesWhom(t *testing.T) {
	w, _ := halfway(t)
	for _, n := range w.nodes {
		for _, of := range w.nodes {
			if reach, ok := n.ReachOf(of.name, w.view(n)); !ok || reach.len() != 3 {
				t.Errorf("%s: %s reaches %d of 3", n.name, of.name, reach.len())
			}
		}
	}
}

// In the first release, the clock is the sum of one part per node. When frames arrive out of order,
// the larger value of a part wins, and no saved part is negative.
func TestAnOlderFrameThatIsLate(t *testing.T) {
	w, newer := halfway(t)
	header := func() []byte { return w.nodes[1].AppendHeader(nil, "n0", w.view(w.nodes[1])) }
	late := header()
	w.nodes[1].Tick(w.now.Add(time.Second), w.view(w.nodes[1]))
	for _, h := range [][]byte{header(), late} {
		if err := newer.Hear("n1", h); err != nil {
			t.Fatal(err)
		}
	}
	if has, want := newer.parts["n1"], w.nodes[1].parts["n1"]; has != want {
		t.Errorf("the part is %v, want %v", has, want)
	}
	for name, part := range newer.Save(w.now).Clock {
		if part[crdt.Quorum] < 0 {
			t.Errorf("the part of %s is %v", name, part)
		}
	}
}

// Three older nodes are upgraded one by one, and one is rolled back. The refill rate stays the same
// throughout. An older node is simulated by a newer one that treats all peers as older.
func TestAnUpgradeKeepsTheRate(t *testing.T) {
	seeds.SkipSlow(t)
	w := newWorld(t, 3)
	replace := func(i, version int) {
		n := w.nodes[i]
		saved := n.Save(w.now)
		n.version = version
		w.start(n, saved)
		w.meet()
	}
	for i := range w.nodes {
		replace(i, 0)
	}
	w.pass(10 * time.Second)
	for _, step := range []struct{ node, version int }{{0, 1}, {1, 1}, {2, 1}, {1, 0}, {1, 1}} {
		before := w.nodes[0].Reading(crdt.Quorum)
		replace(step.node, step.version)
		w.pass(time.Minute)
		for _, n := range w.nodes {
			if grew := time.Duration(n.Reading(crdt.Quorum) - before); grew < 55*time.Second || grew > time.Minute+time.Second {
				t.Errorf("n%d has version %d now: %s grew by %v in a minute", step.node, step.version, n.name, grew)
			}
		}
		w.want("later", w.grows(crdt.Quorum, 20*time.Second), 20, 20, 20)
	}
}
