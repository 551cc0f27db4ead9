package refill

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestOnlyAnEvenNumberOfVotersDemotes(t *testing.T) {
	seeds.SkipSlow(t)
	for _, tc := range []struct{ nodes, dead, voters int }{{2, 1, 2}, {3, 1, 3}, {4, 1, 3}, {4, 3, 4}, {5, 2, 5}, {6, 2, 5}} {
		w := newWorld(t, tc.nodes)
		for _, n := range w.nodes[tc.nodes-tc.dead:] {
			n.asleep = true
		}
		w.pass(5 * testLease)
		early, _ := w.nodes[0].State.Load().Votes()
		w.pass(time.Minute)
		if late, _ := w.nodes[0].State.Load().Votes(); early != tc.nodes || late != tc.voters {
			t.Errorf("%+v: %d voters after five leases, and %d in the end", tc, early, late)
		}
	}
}

func TestADemotedMemberKeepsItsShareUntilItIsReplaced(t *testing.T) {
	w := newWorld(t, 4)
	w.cut([]int{0, 1, 2}, []int{3})
	w.pass(2 * testLease)
	w.want("during the demotion", w.grows(crdt.Share, 40*time.Second), 30, 30, 30, 10)
	for _, n := range w.nodes[:3] {
		w.start(n, n.Save(w.now))
	}
	w.meet()
	w.pass(2 * testLease)
	w.wantVoters("restarted", w.nodes[1], "n0", "n1", "n2")
	w.want("restarted", w.grows(crdt.Share, 20*time.Second), 15, 15, 15, 5)
	w.want("quorum", w.grows(crdt.Quorum, 10*time.Second), 10, 10, 10, 0)
	compacts := func() bool { return w.nodes[1].State.Load().ReachesAll(w.view(w.nodes[1])) }
	if compacts() {
		t.Error("compaction does not wait for the demoted member")
	}
	w.join()
	w.pass(15 * time.Second)
	w.wantVoters("replaced", w.nodes[1], "n0", "n1", "n2", "n4")
	w.want("replaced", w.grows(crdt.Share, 10*time.Second), 10, 10, 10)
	if !compacts() {
		t.Error("compaction waits for the replaced member")
	}
}

func TestADemotionChangesNoReading(t *testing.T) {
	play := func(w *world) (all []crdt.Readings) {
		w.cut([]int{0, 1}, []int{2, 3})
		for i := range 40 {
			if i == 30 {
				w.heal()
			}
			w.pass(2 * time.Second)
			all = append(all, w.nodes[0].Readings())
		}
		w.wantVoters("healed", w.nodes[2], "n0", "n1", "n2", "n3")
		return all
	}
	if with, without := play(newWorld(t, 4)), play(newWorld(t, 4)); !slices.Equal(with, without) {
		t.Errorf("got  %v\nwant %v", with, without)
	}
}

func TestAVoterThatYieldsToADemotedMemberKeepsItsShare(t *testing.T) {
	w := newWorld(t, 4)
	w.cut([]int{0, 1, 2}, []int{3})
	w.pass(30 * time.Second)
	w.cut([]int{0, 1, 3}, []int{2})
	w.pass(30 * time.Second)
	w.wantVoters("the partition has moved", w.nodes[0], "n0", "n1", "n3")
	w.want("share", w.grows(crdt.Share, 20*time.Second), 15, 15, 5, 15)
}

func TestDemotedMembersFollowTheStanceInTheHeader(t *testing.T) {
	s := report{roster: 7, stance: stance{Progress: Progress{Epoch: 1}, replaced: Members{6}}}
	older := string(s.append(nil))
	s.stance.demoted = Members{2}
	b := s.append(nil)
	if got, err := decodeHeader(b); err != nil || got != s || string(b) != older+"d\x01\x02" {
		t.Errorf("%x is read as %+v, %v", b, got.stance, err)
	}
	for _, with := range []report{{roster: 7}, s} {
		without := string(with.append(nil))
		with.voters = 5
		b := with.append(nil)
		if got, err := decodeHeader(b); err != nil || got != with || string(b) != without+"n\x05" {
			t.Errorf("%x is read with %d voters, %v", b, got.voters, err)
		}
	}
	var last Members
	last.Add(maxReplacing - 1)
	s = report{voters: MaxMembers, reach: last, recent: last, votes: last, reading: crdt.Readings{maxReading},
		stance: stance{Progress{1 << 63, 1 << 63, 1 << 63}, true, maxReplacing, maxReplacing, last, last}}
	if size := len(s.append(nil)); size > gossip.MaxHeader {
		t.Errorf("the largest header has %d bytes", size)
	}
}
