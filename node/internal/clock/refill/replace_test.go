package refill

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// join adds a node that all members know.
func (w *world) join() *node {
	n := w.add(Saved{})
	w.meet()
	return n
}

// wantVoters compares the members that have a vote in the view of n.
func (w *world) wantVoters(what string, n *node, want ...string) {
	w.t.Helper()
	if got := n.Save(w.now).Confirmed; !slices.Equal(got, want) {
		w.t.Errorf("%s: the voters of %s are %v, want %v", what, n.name, got, want)
	}
}

func TestNewMembersReplaceDeadVotersOneForOne(t *testing.T) {
	seeds.SkipSlow(t)
	w := newWorld(t, 5)
	w.nodes[0].asleep, w.nodes[1].asleep = true, true
	w.pass(time.Minute)
	first := w.join()
	w.pass(stableLeases * testLease)
	w.wantVoters("not stable yet", first, "n0", "n1", "n2", "n3", "n4")
	w.pass(time.Minute)
	w.wantVoters("one new member", first, "n1", "n2", "n3", "n4", "n5")
	w.join()
	w.pass(15 * time.Second)
	w.wantVoters("two new members", first, "n2", "n3", "n4", "n5", "n6")
	for p := range crdt.Policies {
		w.want(crdt.Policy(p).String(), w.grows(crdt.Policy(p), 10*time.Second)[2:], 10, 10, 10, 10, 10)
	}
	w.nodes[0].asleep = false
	w.pass(15 * time.Second)
	w.wantVoters("one has returned", w.nodes[0], "n0", "n2", "n3", "n4", "n5", "n6")
}

func TestANewMemberThatDiesBlocksNoOther(t *testing.T) {
	w := newWorld(t, 3)
	w.join().asleep = true
	w.join()
	w.pass(15 * time.Second)
	w.wantVoters("later", w.nodes[0], "n0", "n1", "n2", "n4")
}

// n3 joins while n0 is unreachable, and must not get a vote. Otherwise n0 and n3 could form a
// second majority: half of the members, including the first by name.
func TestAMemberThatJoinsInAnOutageCannotCostTheMajority(t *testing.T) {
	for _, reached := range []time.Duration{0, testLease} {
		w := newWorld(t, 3)
		w.cut([]int{1, 2}, []int{0})
		w.pass(2 * testLease)
		w.join()
		w.pass(reached)
		w.cut([]int{1, 2}, []int{0, 3})
		w.pass(2 * testLease)
		w.want(fmt.Sprint("reached for ", reached), w.grows(crdt.Quorum, 10*time.Second), 0, 10, 10, 0)
		w.start(w.nodes[1], w.nodes[1].Save(w.now))
		w.meet()
		w.pass(2 * testLease)
		w.want("restarted", w.grows(crdt.Quorum, 10*time.Second), 0, 10, 10, 0)
		w.heal()
		w.pass(15 * time.Second)
		w.wantVoters("healed", w.nodes[0], "n0", "n1", "n2", "n3")
	}
}

// The partition heals briefly, during which n0 may give n3 a vote without the other nodes learning
// of it.
func TestAShortHealGivesNoTwoMajorities(t *testing.T) {
	for rounds := range 8 {
		w := newWorld(t, 3)
		w.cut([]int{0}, []int{1, 2})
		w.pass(2 * testLease)
		w.join()
		w.pass(testLease)
		w.heal()
		w.pass(time.Duration(rounds) * round)
		w.link = func(from, to string) bool { return from != "n3" || to == "n0" }
		w.pass(round)
		w.cut([]int{0, 3}, []int{1, 2})
		w.pass(2 * testLease)
		if by := w.grows(crdt.Quorum, 10*time.Second); by[0]+by[1] > 10*time.Second+round {
			t.Errorf("healed for %d rounds: the sides refill %v in 10 s", rounds, by)
		}
	}
}

func TestReplacementsWaitForDisks(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[2].asleep = true
	w.nodes[1].diskFull = true
	w.join()
	w.pass(time.Minute)
	w.wantVoters("full disk", w.nodes[0], "n0", "n1", "n2")
	if !w.nodes[3].State.Load().CanGrantVotes() { // a node cannot know that a disk will stay full
		t.Error("the new member expects no vote")
	}
	w.nodes[1].diskFull = false
	w.pass(15 * time.Second)
	w.wantVoters("repaired disk", w.nodes[0], "n0", "n1", "n3")
}

func TestABrokenLinkDoesNotKeepANewMemberFromVoting(t *testing.T) {
	w := newWorld(t, 3)
	w.link = func(from, to string) bool { return from+to != "n0n2" && from+to != "n2n0" }
	w.pass(2 * testLease)
	w.join()
	w.pass(15 * time.Second)
	w.wantVoters("later", w.nodes[0], "n0", "n1", "n2", "n3")
}

func TestAMinorityCannotPromoteItself(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[1].asleep, w.nodes[2].asleep = true, true
	for range 4 {
		w.join()
	}
	w.pass(time.Minute)
	w.wantVoters("later", w.nodes[0], "n0", "n1", "n2")
	w.want("quorum", w.grows(crdt.Quorum, 10*time.Second), 0, 0, 0, 0, 0, 0, 0)
}

// n3 replaces n0. At each step of the replacement, n2 restarts and moves to the side of n0, which
// has been running all along.
func TestAnInterruptedReplacementGivesNoTwoMajorities(t *testing.T) {
	seeds.SkipSlow(t)
	for rounds := range 8 {
		w := newWorld(t, 3)
		w.cut([]int{1, 2}, []int{0}) // new nodes join the first side
		w.pass(2 * testLease)
		w.join()
		for end := w.now.Add(time.Minute); w.nodes[1].proposed == 0 && w.now.Before(end); {
			w.pass(round)
		}
		w.pass(time.Duration(rounds) * round)
		w.cut([]int{0, 2}, []int{1, 3})
		if n := w.nodes[2]; n.disk.Progress != (Progress{}) {
			w.start(n, n.disk)
			w.meet()
		}
		w.pass(2 * testLease)
		if by := w.grows(crdt.Quorum, 10*time.Second); by[0]+by[1] > 10*time.Second+round {
			t.Errorf("cut after %d rounds: the sides refill %v in 10 s", rounds, by)
		}
	}
}

// n2 has accepted that n3 replaces n0, and is then cut off together with n0. The two are a majority
// of the old voters, but must not act as one, because n1 and n3 may have committed the change. The
// test uses full disks to keep the change from being committed.
func TestAPendingReplacementNeedsAMajorityOfTheNewVotersToo(t *testing.T) {
	w := newWorld(t, 3)
	w.cut([]int{1, 2}, []int{0})
	w.pass(2 * testLease)
	w.join()
	for end := w.now.Add(time.Minute); w.nodes[2].pending == (Change{}) && w.now.Before(end); {
		w.pass(round)
	}
	w.nodes[0].diskFull, w.nodes[2].diskFull = true, true
	w.cut([]int{0, 2}, []int{1, 3})
	w.pass(4 * testLease)
	for _, n := range []*node{w.nodes[0], w.nodes[2]} {
		if n.pending != (Change{Out: "n0", In: "n3"}) || n.State.Load().Majority {
			t.Errorf("%s has the pending change %v and majority %v, want n3 in place of n0 and no majority", n.name, n.pending, n.State.Load().Majority)
		}
	}
}

func TestAStanceSurvivesTheHeader(t *testing.T) {
	s := report{roster: 7, stance: stance{Progress: Progress{1, 3, 2}, durable: true, out: 4, in: 5, replaced: Members{6}}}
	b := s.append(nil)
	if got, err := decodeHeader(b); err != nil || got != s || string(b[len(b)-9:]) != "v\x01\x03\x02\x01\x04\x05\x01\x06" {
		t.Errorf("%x is read as %+v, %v", b, got.stance, err)
	}
}

// history is a cluster in which partitions move, nodes restart, and new ones join on any side.
type history struct {
	*world
	random *rand.Rand
	side   map[string]int
}

// step lets a round pass, in which the nodes of a side learn each other's members.
func (h *history) step() {
	for _, n := range h.nodes {
		for _, o := range h.nodes {
			if h.side[n.name] != h.side[o.name] || slices.Equal(n.sees, o.sees) || !slices.Contains(o.sees, n) {
				continue
			}
			for _, m := range o.sees {
				if !slices.Contains(n.sees, m) {
					n.sees = append(slices.Clone(n.sees), m)
					slices.SortFunc(n.sees, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
				}
			}
		}
	}
	h.pass(round)
}

func (h *history) addNode() {
	seed, n := h.nodes[h.random.IntN(len(h.nodes))], h.add(Saved{})
	n.name = fmt.Sprintf("%08x", h.random.Uint32())
	h.side[n.name], n.sees = h.side[seed.name], append(slices.Clone(seed.sees), n)
	slices.SortFunc(n.sees, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	seed.sees = n.sees
}

// restart restarts a node, which keeps only the agreement state that it had saved to disk.
func (h *history) restart(n *node) {
	k, sees := n.Save(h.now), n.sees
	if n.Unsaved() {
		k = n.disk
	}
	writer := n.writer
	h.start(n, k)
	n.sees, n.writer = sees, writer // keep the writer ID, which a real restart changes, because the simulated member lists do not model that
}

func (h *history) hasJustProposed(n *node) bool {
	return n.proposed != 0 && n.progress.Promised == n.proposed && n.idleAt.After(h.now.Add(-round)) && n.State.Load().Majority
}

// majorities returns the sides on which a node has a majority.
func (h *history) majorities() map[int]string {
	sides := make(map[int]string)
	for _, n := range h.nodes {
		if n.State.Load().Majority {
			sides[h.side[n.name]] = n.name
		}
	}
	return sides
}

func TestRandomPartitionsNeverGiveTwoMajorities(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("it takes a minute with the race detector, and has only one goroutine; run go test without -short")
	}
	histories, changes := uint64(4), uint64(0)
	if os.Getenv("OPENCLAW_LONG") != "" {
		histories = 200
	}
	for i := range histories {
		seed := 110 + i // with seed 111, only one side learns of new votes, and more nodes join the other
		h := &history{newWorld(t, 3+int(seed%3)), rand.New(rand.NewPCG(seed, 0)), make(map[string]int)}
		h.link = func(from, to string) bool { return h.side[from] == h.side[to] }
		for range 8 {
			h.repartition()
			h.runPartitioned(t, seed)
		}
		clear(h.side)
		for range 900 {
			h.step()
		}
		for _, n := range h.nodes {
			if all, missing := n.State.Load().Votes(); all != len(h.nodes) || len(missing) > 0 || n.Speeds()[crdt.Quorum] != 1 {
				t.Fatalf("seed %d: in the end, %s has %d votes of %d nodes: %+v", seed, n.name, all, len(h.nodes), n.Save(h.now))
			}
		}
		changes += h.nodes[0].progress.Epoch
	}
	if changes < histories {
		t.Errorf("only %d changes were committed in %d histories", changes, histories)
	}
}

// repartition moves random nodes to other sides, and restarts some nodes.
func (h *history) repartition() {
	sides := 1 + h.random.IntN(3)
	for _, n := range h.nodes {
		if h.random.IntN(2) == 0 {
			h.side[n.name] = h.random.IntN(sides)
		}
		if h.random.IntN(5) == 0 {
			h.restart(n)
		}
	}
}

// runPartitioned runs up to 400 rounds while new nodes join, and fails the test if two sides have a
// majority at the same time.
func (h *history) runPartitioned(t *testing.T, seed uint64) {
	cutAt, joinAt := h.now, h.random.IntN(40)
	for i, left := 0, 400; left > 0; i, left = i+1, left-1 {
		if (i == joinAt || i == 2*joinAt) && len(h.nodes) < 12 {
			h.addNode()
		}
		h.step()
		if h.now.Sub(cutAt) <= testLease+silence+2*round {
			continue
		}
		if sides := h.majorities(); len(sides) > 1 {
			t.Fatalf("seed %d: majorities on the sides %v of %v", seed, sides, h.side)
		}
		if left > 8 && slices.ContainsFunc(h.nodes, h.hasJustProposed) {
			left = 1 + h.random.IntN(8) // end soon, so that the next partition interrupts this Paxos ballot
		}
	}
}

func TestANeededMemberIsNoSurplus(t *testing.T) {
	a := &Authority{view: new(gossip.View), Majority: true}
	for i := range minKept + 1 {
		a.view.Members = append(a.view.Members, gossip.Member{Node: fmt.Sprint("n", i), Counter: uint64(i)})
		a.absent.Add(i)
	}
	got := []string{a.Surplus(), a.SurplusExcept(func(node string) bool { return node == "n0" }), a.SurplusExcept(func(string) bool { return true })}
	if !slices.Equal(got, []string{"n0", "n1", ""}) {
		t.Errorf("%q", got)
	}
}
