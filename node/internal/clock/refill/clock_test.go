package refill

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAllClocksShowRealTime(t *testing.T) {
	w := newWorld(t, 3)
	for p := range crdt.Policies {
		w.want(crdt.Policy(p).String(), w.grows(crdt.Policy(p), time.Minute), 60, 60, 60)
	}
}

// The refill runs as fast as the fastest clock.
func TestAFastClock(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[2].gains = round / 100
	w.want("one of three gains a hundredth", w.grows(crdt.Quorum, 100*time.Second), 101, 101, 101)
}

// One of three is cut off for a minute.
func TestACutByPolicy(t *testing.T) {
	for p, want := range [crdt.Policies]struct {
		doubt, cut, heal []float64 // in the first 4.5 s, in the rest of a minute, and in the second after it
	}{
		crdt.Quorum: {[]float64{3.2, 3.2, 1.4}, []float64{55.5, 55.5, 0}, []float64{2.3, 2.3, 59.6}},
		crdt.Share:  {[]float64{3.2, 3.2, 1.9}, []float64{37, 37, 18.5}, []float64{20.8, 20.8, 40.6}},
		crdt.Open:   {[]float64{3.2, 3.2, 1.9}, []float64{55.5, 55.5, 55.5}, []float64{113.5, 113.5, 114.9}},
	} {
		w, p := newWorld(t, 3), crdt.Policy(p)
		w.cut([]int{0, 1}, []int{2})
		w.want(p.String()+", doubtful", w.grows(p, testLease*3/2), want.doubt...)
		w.want(p.String()+", cut", w.grows(p, time.Minute-testLease*3/2), want.cut...)
		w.heal()
		w.want(p.String()+", healed", w.grows(p, time.Second), want.heal...)
		w.want(p.String()+", later", w.grows(p, time.Minute), 60, 60, 60)
	}
}

// However a cluster falls apart, all sides together refill no more than the rate, but for the silence that is no matter.
// The .fail files under testdata/rapid are regression inputs, which rapid replays first.
func TestAllSidesTogetherNeverRefillMoreThanTheRate(t *testing.T) {
	seeds.SkipSlow(t)
	rapid.Check(t, func(rt *rapid.T) {
		n := rapid.IntRange(1, 7).Draw(rt, "nodes")
		groups := make([][]int, 4)
		for i := range n {
			g := rapid.IntRange(0, 3).Draw(rt, "side")
			groups[g] = append(groups[g], i)
		}
		lasts := time.Duration(rapid.IntRange(1, 12).Draw(rt, "seconds")) * time.Second
		for _, p := range []crdt.Policy{crdt.Quorum, crdt.Share} {
			w := newWorld(t, n)
			w.cut(groups...)
			by, sum, most := w.grows(p, lasts), time.Duration(0), lasts
			for _, g := range groups {
				if len(g) > 0 {
					sum += by[g[0]]
					most += silence + 2*round
				}
			}
			if sum > most {
				rt.Fatalf("%v, sides %v: %v refilled in %v", p, groups, by, lasts)
			}
		}
	})
}

// What the others have refilled comes at once, and the rest after their takes, which it pays for.
func TestCatchingUpWaitsForTakes(t *testing.T) {
	w := newWorld(t, 3)
	w.cut([]int{0}, []int{1, 2})
	w.pass(time.Minute)
	w.heal()
	w.want("just healed", w.grows(crdt.Share, 3*round), 19.9, 0.1, 0.1)
	w.want("a moment later", w.grows(crdt.Share, time.Second), 20.9, 20.9, 20.9)
}

// The silent member may have received a vote that the others have not heard of, and may still refill.
func TestCatchingUpWaitsForASilentNewMember(t *testing.T) {
	w := newWorld(t, 3)
	w.cut([]int{0}, []int{1, 2})
	w.pass(time.Minute)
	w.add(Saved{}).asleep = true
	w.meet()
	w.heal()
	if by := w.grows(crdt.Share, testLease)[1]; by > testLease {
		t.Errorf("within a lease, the clock grew by %v", by)
	}
	if by := w.grows(crdt.Share, 2*testLease)[1]; by < 20*time.Second {
		t.Errorf("after that, the clock grew by %v, without the 20 s that it lacked", by)
	}
}

// Under open, the other sides of a partition count. But a partition has no thousand sides.
func TestSidesUnderOpen(t *testing.T) {
	w := newWorld(t, 6)
	w.cut([]int{0}, []int{1}, []int{2}, []int{3}, []int{4}, []int{5})
	w.pass(time.Minute)
	before := w.nodes[0].Reading(crdt.Open)
	w.heal()
	w.pass(time.Second)
	if grew := time.Duration(w.nodes[0].Reading(crdt.Open) - before).Round(time.Minute); grew != 3*time.Minute {
		t.Errorf("six sides for a minute: the clock jumps by %v", grew)
	}
}

// A link between two of three is broken. The third hears both. Or two links of four are, and nobody hears all.
func TestABrokenLinkCostsNothing(t *testing.T) {
	w := newWorld(t, 3)
	w.link = func(from, to string) bool { return from == "n1" || to == "n1" }
	w.want("a broken link", w.grows(crdt.Quorum, 20*time.Second), 20, 20, 20)
	w = newWorld(t, 4)
	w.link = func(from, to string) bool { return (from[1]-to[1])%2 != 0 }
	w.want("two broken links of four nodes", w.grows(crdt.Share, 20*time.Second), 20, 20, 20, 20)
}

// A node that hears the others, and is not heard, does not spend their time.
func TestWhoIsNotHeardStops(t *testing.T) {
	w := newWorld(t, 3)
	w.link = func(from, _ string) bool { return from != "n2" }
	w.pass(2 * testLease)
	w.want("not heard", w.grows(crdt.Quorum, 20*time.Second), 20, 20, 0)
	w.want("not heard", w.grows(crdt.Share, 20*time.Second), 13.3, 13.3, 6.7)
}

// Two nodes have a half each while they are apart. So has one that is left of two, though a third has joined it: a restart during
// a crash does not stop the refill.
func TestTwoHaveAHalfEach(t *testing.T) {
	w := newWorld(t, 2)
	w.cut([]int{0}, []int{1})
	w.pass(testLease)
	w.want("two apart", w.grows(crdt.Quorum, 20*time.Second), 10, 10)
	w.add(Saved{})
	w.nodes[0].sees, w.nodes[2].sees = w.nodes, w.nodes
	w.cut([]int{0, 2}, []int{1})
	w.pass(time.Second)
	w.want("a third joins one of them", w.grows(crdt.Quorum, 20*time.Second), 10, 10, 10)
	w.heal()
	w.meet()
	w.pass(time.Second)
	if all, missing := w.nodes[2].State.Load().Votes(); all != 3 || len(missing) > 0 {
		t.Errorf("in the end %d have a vote, without %v", all, missing)
	}
}

// Both nodes that have a vote are dead. One without a vote refills nothing.
func TestNewMembersAloneRefillNothing(t *testing.T) {
	w := newWorld(t, 2)
	n := w.add(Saved{})
	n.sees = w.nodes
	w.nodes[0].asleep, w.nodes[1].asleep = true, true
	n.peers = map[string]*peer{"n0": {vote: true}, "n1": {vote: true}}
	w.pass(2 * testLease)
	w.want("alone", w.grows(crdt.Quorum, 10*time.Second), 0, 0, 0)
}

// Four are cut into halves: the lowest name has the majority. Two newcomers join the other half.
func TestNewcomersMakeNoSecondMajority(t *testing.T) {
	w := newWorld(t, 4)
	w.cut([]int{0, 1}, []int{2, 3})
	w.pass(10 * time.Second)
	w.add(Saved{})
	w.add(Saved{})
	for _, n := range w.nodes[2:] {
		n.sees = w.nodes
	}
	w.cut([]int{0, 1}, []int{2, 3, 4, 5})
	w.pass(time.Second)
	w.want("quorum", w.grows(crdt.Quorum, 10*time.Second), 10, 10, 0, 0, 0, 0)
	w.want("share", w.grows(crdt.Share, 10*time.Second), 5, 5, 3.3, 3.3, 3.3, 3.3)
}

// Three have a vote. A fourth node joins, and has none before everybody knows it.
func TestANewMemberHasAVoteWhenEverybodyKnowsIt(t *testing.T) {
	w := newWorld(t, 3)
	votes := func() int { all, _ := w.nodes[0].State.Load().Votes(); return all }
	n := w.add(Saved{})
	w.nodes[0].sees, n.sees = w.nodes, w.nodes
	w.pass(time.Second)
	if votes() != 3 {
		t.Errorf("two know it: %d votes", votes())
	}
	w.meet()
	w.pass(time.Second)
	if votes() != 4 {
		t.Errorf("all know it: %d votes", votes())
	}
}

// Many new members that nobody reaches yet take nobody's majority away.
func TestNewMembersThatNobodyReaches(t *testing.T) {
	w := newWorld(t, 3)
	for range 5 {
		w.add(Saved{}).asleep = true
	}
	w.nodes[0].sees = w.nodes
	w.pass(time.Second)
	if w.nodes[0].RefillStopped(crdt.Quorum) {
		t.Error("three of three votes are no majority")
	}
}

// A node joins two or three others. Some know already that it counts when the first one is cut off, and that one does not know it yet.
func TestACutWhileANodeJoins(t *testing.T) {
	seeds.SkipSlow(t)
	for rounds := range 12 {
		for _, p := range []crdt.Policy{crdt.Quorum, crdt.Share} {
			others := 2 + rounds%2
			w := newWorld(t, others)
			w.add(Saved{})
			for _, n := range w.nodes {
				n.diskFull = true // so the new node cannot replace the first one, after which D4 in DESIGN.md applies
			}
			w.meet()
			w.pass(time.Duration(rounds/2) * round)
			w.link = func(_, to string) bool { return to != "n0" }
			w.pass(round)
			w.link = func(from, to string) bool { return from != "n0" && to != "n0" }
			w.pass(silence + 2*round)
			for _, lasts := range []time.Duration{testLease - silence, 20 * time.Second} {
				if by := w.grows(p, lasts); by[0]+by[1] > lasts+round {
					t.Errorf("%d nodes and a new one, %v, cut after %d rounds: the sides refill %v in %v", others, p, rounds/2, by, lasts)
				}
			}
		}
	}
}

// One of four is cut off, and a fifth node, which has no vote yet, changes over to it: these two may refill for a lease.
func TestANewMemberChangesSides(t *testing.T) {
	w := newWorld(t, 4)
	w.cut([]int{0}, []int{1, 2, 3})
	w.pass(time.Minute)
	w.add(Saved{})
	w.meet()
	w.cut([]int{0}, []int{1, 2, 3, 4})
	w.pass(5 * time.Second)
	w.cut([]int{0, 4}, []int{1, 2, 3})
	w.pass(silence + 2*round)
	if by := w.grows(crdt.Quorum, testLease-silence-2*round); by[1]+by[4] > testLease-silence {
		t.Errorf("the sides refill %v in %v", by, testLease-silence-2*round)
	}
}

// One of four was alone for a minute. It meets another one, which has just been cut off from the rest: these may refill for a lease.
func TestWhoWasAloneLearnsWhoMayGoOn(t *testing.T) {
	w := newWorld(t, 4)
	w.cut([]int{0, 2, 3}, []int{1})
	w.pass(time.Minute)
	w.cut([]int{0, 1}, []int{2, 3})
	w.pass(silence + 2*round)
	lasts := testLease - silence - 3*round
	if by := w.grows(crdt.Quorum, lasts); by[1]+by[2] > lasts+round {
		t.Errorf("the sides refill %v in %v", by, lasts)
	}
}

// The link between two of four is broken. Then the cluster falls apart, with one of them on each side: either may go on for a while.
func TestWhoWasHeardByOthersMayGoOn(t *testing.T) {
	w := newWorld(t, 4)
	w.link = func(from, to string) bool { return from+to != "n0n2" && from+to != "n2n0" }
	w.pass(time.Minute)
	w.cut([]int{0, 1}, []int{2, 3})
	if by := w.grows(crdt.Quorum, testLease); by[0]+by[2] > testLease+2*silence {
		t.Errorf("the sides refill %v in %v", by, testLease)
	}
}

// Two sides hear of each other through one link only, and that breaks.
func TestTheOnlyLinkBreaks(t *testing.T) {
	w := newWorld(t, 4)
	w.link = func(from, to string) bool {
		return from < "n2" == (to < "n2") || from+to == "n1n2" || from+to == "n2n1"
	}
	w.pass(time.Minute)
	w.cut([]int{0, 1}, []int{2, 3})
	if by := w.grows(crdt.Share, 20*time.Second); by[0]+by[2] > 20*time.Second+2*silence+2*round {
		t.Errorf("the sides refill %v in 20 s", by)
	}
}

// A process that was stopped for a minute did not refill, and knows the others' reading at once.
func TestWhoSleptSpendsNothingTwice(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[2].asleep = true
	w.pass(time.Minute)
	w.nodes[2].asleep = false
	before := w.nodes[2].Reading(crdt.Quorum)
	w.nodes[2].Tick(w.now, w.view(w.nodes[2]))
	if grew := time.Duration(w.nodes[2].Reading(crdt.Quorum) - before); grew > 0 {
		t.Errorf("it refills %v when it wakes up", grew)
	}
	w.pass(time.Second)
	w.want("awake", w.grows(crdt.Quorum, 10*time.Second), 10, 10, 10)
	if a, b := w.nodes[0].Reading(crdt.Quorum), w.nodes[2].Reading(crdt.Quorum); a != b {
		t.Errorf("the readings differ by %v", time.Duration(a-b))
	}
}

// A reading that is a year ahead refills each bucket once, and all go on from there. One that leaves no room is refused.
func TestAWildReading(t *testing.T) {
	w := newWorld(t, 3)
	year := crdt.Instant(365 * 24 * time.Hour)
	w.nodes[1].reading[crdt.Quorum] += year
	w.pass(time.Second)
	w.want("a year ahead", w.grows(crdt.Quorum, 10*time.Second), 10, 10, 10)
	if w.nodes[0].Reading(crdt.Quorum) < year {
		t.Error("it stays behind")
	}
	far := report{reading: crdt.Readings{20 * year, 0, 0}}
	if err := w.nodes[0].Hear("n1", far.append(nil)); err == nil {
		t.Error("twenty years in a moment are believed")
	}
	if err := New(Config{Lease: testLease, MaxExtrapolation: silence}).Hear("n1", far.append(nil)); err != nil {
		t.Error("a new node in a cluster of twenty years: ", err)
	}
}

// Two nodes go on without a third one, and one of them restarts: it knows the other's reading.
func TestWhoStartsFollowsTheOthers(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[2].asleep = true
	w.pass(time.Minute)
	w.start(w.nodes[1], w.nodes[1].Save(w.now))
	w.nodes[1].reading = crdt.Readings{}
	w.meet()
	w.pass(time.Second)
	if a, b := w.nodes[0].Reading(crdt.Quorum), w.nodes[1].Reading(crdt.Quorum); a > b+crdt.Instant(2*round) {
		t.Errorf("%v and %v", time.Duration(a), time.Duration(b))
	}
	before := w.nodes[0].Reading(crdt.Open)
	w.nodes[2].asleep = false
	w.start(w.nodes[2], Saved{})
	w.meet()
	w.pass(time.Second)
	if grew := time.Duration(w.nodes[0].Reading(crdt.Open) - before); grew > 4*time.Second {
		t.Errorf("a restart counts as a partition: %v of refill under open", grew)
	}
}

// A paused daemon freezes what takes see, and its metric. Its clock goes on.
func TestAPauseFreezesWhatTakesSee(t *testing.T) {
	w := newWorld(t, 1)
	w.nodes[0].Paused.Store(true)
	w.want("paused", w.grows(crdt.Quorum, 10*time.Second), 0)
	if s := w.nodes[0].Speeds()[crdt.Quorum]; s != 0 {
		t.Errorf("speed %v while paused", s)
	}
	w.nodes[0].Paused.Store(false)
	w.want("no more", w.grows(crdt.Quorum, time.Second), 11)
}

// A frame brings the clock and then its buckets. Takes that saw the clock first would refill their own buckets for that
// time, and lose the refill of the others'.
func TestTakesSeeAPeersClockWithTheNextTickOnly(t *testing.T) {
	w := newWorld(t, 2)
	a, before := w.nodes[0], w.nodes[0].Reading(crdt.Quorum)
	ahead := report{reading: crdt.Readings{before + 5e9, before + 5e9, before + 5e9}}
	if err := a.Hear("n1", ahead.append(nil)); err != nil {
		t.Fatal(err)
	}
	if a.Reading(crdt.Quorum) != before {
		t.Error("the frame has moved it")
	}
	if a.Tick(w.now, w.view(a)); a.Reading(crdt.Quorum) != before+5e9 {
		t.Error("the tick has not")
	}
}

// Buckets with a mark an hour beyond Clock.target are refused. Nobody else's reading is beyond it, also after a cut.
func TestNobodyIsBeyondTheHorizon(t *testing.T) {
	w := newWorld(t, 3)
	w.cut([]int{0, 1}, []int{2})
	w.pass(5 * time.Minute)
	for p := range crdt.Policies {
		if a, b := w.nodes[2].target[p], w.nodes[0].reading[p]; a < b || w.nodes[2].Horizon(crdt.Policy(p), true) != a+crdt.Instant(time.Hour) {
			t.Errorf("%v: n0 is at %v, and n2 expects %v at most", crdt.Policy(p), time.Duration(b), time.Duration(a))
		}
	}
}
