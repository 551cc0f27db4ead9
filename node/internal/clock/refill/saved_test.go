package refill

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

// restart stops all nodes for an hour, and then starts some of them from their saved state. The
// function today returns the time of day that they see.
func restart(w *world, today func() time.Time, some ...*node) (grew time.Duration) {
	saved, before := make(map[*node]Saved), w.nodes[0].Reading(crdt.Quorum)
	for _, n := range w.nodes {
		saved[n] = n.Save(w.now)
		n.asleep = true
	}
	w.pass(time.Hour)
	for _, n := range some {
		w.start(n, saved[n])
		n.asleep = false
	}
	w.meet()
	for range 100 {
		w.pass(100 * time.Millisecond)
		for _, n := range some {
			n.Resume(today())
		}
	}
	return time.Duration(some[0].Reading(crdt.Quorum) - before)
}

// If all nodes return, the downtime counts as refill time. If one is missing, it does not, because
// that node may have kept running.
func TestANightWithoutAnyNodeCounts(t *testing.T) {
	for some, want := range map[int]time.Duration{3: time.Hour + 9*time.Second, 2: 9 * time.Second} {
		w := newWorld(t, 3)
		if grew := restart(w, func() time.Time { return w.now }, w.nodes[:some]...); (grew - want).Abs() > 3*time.Second {
			t.Errorf("%d are back: %v, want %v", some, grew, want)
		}
	}
}

// At first a node knows only its own clock, which is a day ahead. A moment later it learns the
// other nodes' clocks.
func TestAWrongClockRefillsNothing(t *testing.T) {
	w := newWorld(t, 3)
	began := w.now.Add(time.Hour)
	today := func() time.Time {
		if w.now.Sub(began) < 2*time.Second {
			return w.now.Add(24 * time.Hour)
		}
		return w.now
	}
	if grew := restart(w, today, w.nodes...); grew > time.Hour+10*time.Second {
		t.Errorf("%v in an hour", grew)
	}
}

// A partitioned node reads the clock that the others have stored. It must not use that time to
// refill its own buckets.
func TestAStoreBridgesNoPartition(t *testing.T) {
	w := newWorld(t, 3)
	w.cut([]int{0, 1}, []int{2})
	w.pass(time.Minute)
	w.nodes[2].Inherit(w.nodes[0].Readings(), w.now)
	w.want("cut off", w.grows(crdt.Quorum, time.Second), 1, 1, 0)
}

// After a restart, a node knows which members have a vote. After leaving the cluster, it returns as
// a new member.
func TestVotesAreSaved(t *testing.T) {
	n := newWorld(t, 3).nodes[0]
	if votes := n.Save(time.Now()).Confirmed; len(votes) != 3 {
		t.Errorf("%v have a vote, want all three", votes)
	}
	n.Stop(true)
	if votes := n.Save(time.Now()).Confirmed; len(votes) > 0 {
		t.Errorf("after a goodbye %v have a vote", votes)
	}
}

// The downtime that is made up for is capped at maxAway, because no bucket is kept for longer.
func TestTimeAwayHasABound(t *testing.T) {
	w := newWorld(t, 1)
	w.start(w.nodes[0], Saved{SavedMS: 1})
	w.pass(time.Second)
	w.nodes[0].Resume(w.now)
	if r := time.Duration(w.nodes[0].Reading(crdt.Quorum)); r < maxAway || r > maxAway+time.Second {
		t.Error(r)
	}
}

// The bytes were stored by commit 667cf90, in which the clock was the sum of one part per node.
// They hold the parts of two nodes.
func TestWhatOlderNodesStoredIsRead(t *testing.T) {
	b, _ := hex.DecodeString("0202016101020406656467652d3180808080808080020d8080808080808004")
	got, err := DecodeStored(b)
	if err != nil || got != (crdt.Readings{1<<50 + 1, 1<<50 - 5, 1<<51 + 3}) {
		t.Error(got, err)
	}
}

func FuzzStoredClock(f *testing.F) {
	f.Add(Parts{"a": {1, 2, 3}, "edge-1": {1 << 50, 1<<50 - 7, 1 << 51}}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if sum, err := DecodeStored(b); err == nil && (slices.Min(sum[:]) < 0 || slices.Max(sum[:]) > maxReading) {
			t.Error("impossible readings: ", sum)
		}
	})
}

// The header's bytes must not change, because other nodes in the cluster depend on this format.
func TestHeaderGolden(t *testing.T) {
	s := report{roster: 0x0123456789abcdef, reading: crdt.Readings{5e9, 5e9, 6e9}}
	s.reach.Add(0)
	s.reach.Add(9)
	s.votes.Add(MaxMembers - 1)
	wire := s.append(nil)
	if got := hex.EncodeToString(wire[:14]); len(wire) != 1+8+3+1+129+5+1+5 || got != "020123456789abcdef0201020080" {
		t.Errorf("%d bytes: %s", len(wire), got)
	}
	if back, err := decodeHeader(wire); err != nil || back != s {
		t.Error(back, err)
	}
}

func FuzzHeader(f *testing.F) {
	f.Add((&report{reading: crdt.Readings{1, 2, 3}}).append(nil))
	f.Add((&report{stance: stance{Progress: Progress{Epoch: 1}, replaced: Members{6}, demoted: Members{2}}, voters: 3}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := decodeHeader(b); err == nil && !strings.HasPrefix(string(b), string(s.append(nil))) {
			t.Error("another encoding of the same")
		}
	})
}

// A store can hold an old snapshot segment, unchanged since before an outage that the cluster's
// clock has not counted. A starting node that reads that segment first, and then hears from a peer,
// must not add the outage to the clock of a running cluster.
func TestTheNewestSegmentDecidesTheDowntime(t *testing.T) {
	w := newWorld(t, 3)
	starting := w.nodes[2]
	starting.Restore(Saved{Clock: Parts{"*": w.nodes[0].Readings()}, SavedMS: w.now.Add(-time.Hour).UnixMilli()})
	w.pass(time.Second)
	starting.Inherit(w.nodes[0].Readings(), w.now)
	starting.StartSteady(w.now)
	if ahead := time.Duration(starting.SteadyNow() - w.nodes[0].SteadyNow()); ahead > time.Minute {
		t.Errorf("the strict clock is %v ahead of the cluster's", ahead)
	}
}
