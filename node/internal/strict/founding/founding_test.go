package founding

import (
	"slices"
	"strings"
	"testing"
)

// cluster is a test cluster as its first member sees it. Member names are single letters.
type cluster struct{ View }

func votersNamed(names string) (voters []Voter) {
	for _, name := range names {
		voters = append(voters, Voter{string(name), uint64(name)})
	}
	return voters
}

func logOf(origin, number uint64, voters string) Log {
	return Log{Ballot: Ballot{number, origin}, Origins: []uint64{origin}, Voters: votersNamed(voters), Used: true}
}

// newCluster returns members that all vote in one log, which has no leader.
func newCluster(names string) *cluster {
	c := &cluster{View{Eligible: true}}
	return c.add(names, logOf(1, 1, names))
}

func (c *cluster) add(names string, l Log) *cluster {
	for _, v := range votersNamed(names) {
		c.Members = append(c.Members, Member{Name: v.Name, Writer: v.ID, Votes: true, Status: &Status{Saved: Saved{Self: v, Log: l}}})
	}
	c.Self = c.Members[0]
	return c
}

func (c *cluster) with(names string, change func(*Member)) *cluster {
	for i := range c.Members {
		if strings.Contains(names, c.Members[i].Name) {
			change(&c.Members[i])
		}
	}
	c.Self = c.Members[0]
	return c
}

func (c *cluster) forget(names string) *cluster {
	c.Members = without(c.Members, func(m Member) bool { return strings.Contains(names, m.Name) })
	return c
}

func (c *cluster) leave(names string) *cluster {
	c.Left = strings.Split(names, "")
	return c.forget(names)
}

func (c *cluster) next() Step {
	c.Self.Status.Fit = c.IsFit()
	return c.Next()
}

// propose makes the first member propose a log. That member and those named in the parameter accept
// the proposal.
func (c *cluster) propose(sealing string) *cluster {
	l := c.proposal()
	c.Self.Status.Founding = true
	return c.with(c.Self.Name+sealing, sealed(l))
}

func down(m *Member)     { m.Status = nil }
func wiped(m *Member)    { m.Status = &Status{Saved: Saved{Self: Voter{m.Name, m.Writer + 1000}}} }
func damaged(m *Member)  { m.Status.Retire(m.Writer + 1000) }
func failing(m *Member)  { m.Status.Failing = true }
func led(m *Member)      { m.Status.Led = true }
func unused(m *Member)   { m.Status.Log.Used = false }
func founding(m *Member) { m.Status.Founding = true }
func voteless(m *Member) { m.Votes = false }
func replaced(m *Member) { m.Status, m.Votes, m.Replaced = nil, false, true }

func returned(m *Member) {
	damaged(m)
	m.Status.Left = true
}

func sealed(l Log) func(*Member) { return func(m *Member) { m.Status.Accept(l) } }

func former(names string) func(*Member) {
	return func(m *Member) { m.Status.Former = strings.Split(names, "") }
}

func holds(l Log) func(*Member) { return func(m *Member) { m.Status.Log = l } }

func at(term, index uint64, configs ...string) func(*Member) {
	return func(m *Member) {
		m.Status.Last, m.Status.Term = Position{term, index}, term
		for _, names := range configs {
			m.Status.Configs = append(m.Status.Configs, votersNamed(names))
		}
	}
}

func TestNextStep(t *testing.T) {
	abc := func() *cluster { return newCluster("abc") }
	fresh := func() *cluster { return abc().with("abc", wiped) }
	two := func() *cluster { return abc().add("xyz", logOf(2, 9, "xyz")) }
	second, third := logOf(1, 2, "abc"), logOf(1, 3, "abc")
	upgraded := func() *cluster { return fresh().with("abc", former("abc")) }
	ineligible, later := fresh(), fresh()
	ineligible.Eligible = false
	later.Self.Status.Fit, later.Self = true, later.Members[1]
	for _, tc := range []struct {
		name string
		c    *cluster
		want Action
	}{
		{"a first start", fresh(), Propose},
		{"a first start needs every voter", fresh().with("c", down), Rest},
		{"only an eligible node founds", ineligible, Rest},
		{"the first name founds", later, Rest},
		{"a founder that a peer reaches is not replaced", fresh().with("b", func(m *Member) { m.Status.Attends = true }), Rest},

		{"the former voters found a log", upgraded(), Propose},
		{"one that has left is awaited", upgraded().leave("c"), Rest},
		{"also by an empty founder", upgraded().with("a", wiped).leave("c"), Rest},
		{"until it is forgotten", fresh().with("ab", former("ab")).forget("c"), Propose},
		{"one without a vote must seal too", upgraded().with("c", voteless).propose("b"), Rest},
		{"nobody seals while one is absent", upgraded().leave("c").with("b", sealed(second)).with("b", founding), Rest},
		{"a replaced member that is none is not awaited", upgraded().add("d", Log{}).with("d", replaced).with("b", wiped), Propose},
		{"unless a majority has lost their list", upgraded().add("d", Log{}).with("d", replaced).with("bc", wiped), Rest},

		{"nobody seals while Raft can elect", abc().with("c", wiped), Rest},
		{"nobody seals while there is a leader", abc().with("bc", wiped).with("a", led), Rest},
		{"too few disks", abc().with("bc", wiped), Propose},
		{"an empty disk makes no majority", abc().with("b", wiped).with("c", down), Rest},
		{"a damaged log makes no majority", abc().with("b", damaged).with("c", down), Rest},
		{"forgetting ends the wait", abc().with("b", wiped).forget("c"), Propose},
		{"a replaced voter is awaited", abc().with("b", wiped).with("c", replaced), Rest},
		{"a replaced member that no log lists is not", newCluster("ab").add("c", Log{}).with("b", wiped).with("c", replaced), Propose},
		{"unless a majority has lost the list", abc().add("d", Log{}).with("bc", wiped).with("d", replaced), Rest},
		{"one failing disk of two", newCluster("ab").add("c", Log{}).with("b", failing), Propose},
		{"a failing majority could vote again", abc().add("de", Log{}).with("bc", failing), Rest},
		{"most of the cluster must seal durably", fresh().with("bc", failing), Rest},
		{"the survivor of a scale-down continues", abc().leave("bc"), Propose},
		{"one of those that stopped together does not", abc().leave("bc").with("a", returned), Rest},
		{"a majority of them does", abc().leave("c").with("ab", returned), Propose},

		{"a proposal is sealed", abc().with("b", sealed(second)).with("b", founding), Seal},
		{"a higher ballot replaces a seal", abc().with("a", sealed(second)).with("b", sealed(third)).with("b", founding), Seal},
		{"a lower one does not", abc().with("a", sealed(third)).with("b", sealed(second)).with("b", founding), Propose},
		{"a majority replaces a dead founder", abc().with("b", sealed(second)).with("c", down), Propose},
		{"the voters of its proposal are awaited", abc().add("d", Log{}).with("d", replaced).with("b", sealed(logOf(1, 2, "bcd"))).with("c", down), Rest},
		{"all proposed voters must seal", abc().propose("b"), Rest},
		{"so must those of a log whose votes it does not know", abc().with("a", wiped).with("bc", voteless).propose(""), Rest},
		{"then the founder merges", abc().propose("bc"), Merge},
		{"it gives up if one disappears", abc().propose("b").with("c", down), Abandon},
		{"or has a higher seal", abc().propose("b").with("c", sealed(third)), Abandon},
		{"or has a pending change that needs others", abc().with("c", down).propose("b").with("b", at(1, 5, "abc", "bc")), Abandon},

		{"an initial voter joins without a leader", abc().with("a", sealed(second)).with("b", holds(second)), Join},
		{"a learner does not", abc().with("bc", holds(second)), Rest},
		{"it waits for one", abc().with("bc", holds(second)).with("b", led), Join},
		{"a node with a higher seal refuses", abc().with("a", sealed(third)).with("bc", holds(second)).with("b", led), Propose},
		{"nobody joins an earlier log", abc().with("a", holds(second)).with("b", led), Rest},

		{"two clusters need a majority of each", two().with("ax", led).with("cz", down), Propose},
		{"a majority of all is not enough", two().with("yz", down), Rest},
		{"unless the other has decided nothing", two().with("x", unused).with("yz", down), Propose},
	} {
		if got := tc.c.next().Action; got != tc.want {
			t.Errorf("%s: the action is %d, want %d", tc.name, got, tc.want)
		}
	}
}

func namesOf(members []Member) (names string) {
	for _, m := range members {
		names += m.Name
	}
	return names
}

func TestTheFounderMergesAllStatesAndTheLatestReplicaOfEachCluster(t *testing.T) {
	other := logOf(2, 9, "xy")
	c := newCluster("abc").add("xy", other).with("a", at(2, 90)).with("b", at(3, 7)).with("c", at(3, 6)).with("y", at(8, 1)).with("y", damaged)
	step := c.propose("bcxy").next()
	if namesOf(step.Latest) != "by" || namesOf(step.Sources) != "bcxy" {
		t.Errorf("it applies %q, and copies from %q", namesOf(step.Latest), namesOf(step.Sources))
	}
	if l := step.Log; !l.coversAll([]Log{c.Self.Status.Log, other}) || l.Base != 8 || !l.Used || len(l.Voters) != 5 {
		t.Errorf("the new log is %+v", l)
	}
}

func TestTheFounderCopiesFromAFormerVoterThatNeverVotesAgain(t *testing.T) {
	nonVoter := func(m *Member) { m.Votes, m.NonVoter = false, true }
	c := newCluster("abcd").with("abcd", wiped).with("b", former("bc")).with("cd", nonVoter)
	if got := namesOf(c.propose("b").next().Sources); got != "bc" {
		t.Errorf("it copies from %q", got)
	}
}

func TestAnIntactPrefixCompletesADamagedReplica(t *testing.T) {
	c := newCluster("abc").with("a", at(3, 7)).with("a", damaged).with("b", at(3, 7)).with("c", at(2, 9))
	if got := namesOf(c.propose("bc").next().Latest); got != "ab" {
		t.Errorf("it applies %q", got)
	}
}

func TestAnotherAttemptJoinsThroughAnotherSource(t *testing.T) {
	c := newCluster("abc").with("a", wiped).with("bc", led)
	first := namesOf(c.next().Sources)
	c.Attempt++
	if namesOf(c.next().Sources) == first {
		t.Errorf("it copies from %q again", first)
	}
}

func TestOnlyAnInitialVoterKeepsItsID(t *testing.T) {
	l := logOf(1, 2, "ab")
	for _, m := range newCluster("abc").with("abc", sealed(l)).with("b", damaged).Members {
		if m.Status.Runs() {
			t.Errorf("%s runs a sealed replica", m.Name)
		}
		voters, initial := m.Status.Join(l, 7), m.Name == "a"
		if (voters != nil) != initial || (m.Status.Self.ID != 7) != initial || !m.Status.Runs() {
			t.Errorf("%s has the voters %v and the state %+v", m.Name, voters, m.Status.Saved)
		}
	}
}

func TestAnotherClusterIsAwaitedAfterItHasDisappeared(t *testing.T) {
	c := newCluster("abc").add("x", logOf(2, 1, "x"))
	c.Members[1].Status.Meet(c.Members[3].Status)
	c.Self.Status.Meet(c.Members[1].Status)
	if o := c.with("x", down).Obstacles(); !o.Met || !slices.Equal(o.Missing, []string{"x"}) {
		t.Errorf("the obstacles are %+v", o)
	}
	c.Self.Status.Join(c.forget("x").propose("bc").next().Log, 7)
	if met := c.Self.Status.Met; len(met) > 0 {
		t.Errorf("the new log still waits for %v", met)
	}
}

func TestAnotherClusterIsAwaitedBeforeItsMembersAreKnown(t *testing.T) {
	witness := newCluster("bac").add("xyz", logOf(2, 1, "xyz"))
	status := witness.Self.Status
	status.Meet(witness.Members[3].Status)
	status.Awaited = witness.Awaited()

	founder := newCluster("abc").with("b", func(m *Member) { m.Status = status })
	founder.Self.Status.Meet(status)
	if got := founder.next().Action; got != Rest {
		t.Errorf("while only a peer lists the other cluster's members, the action is %d, want %d", got, Rest)
	}
	status.Awaited = witness.forget("xyz").Awaited()
	if got := founder.next().Action; got != Propose {
		t.Errorf("after they are forgotten, the action is %d, want %d", got, Propose)
	}
}

func TestRepeatedProposalsLeaveOneSeal(t *testing.T) {
	var s Saved
	for i, voters := range []string{"ab", "abc", "ab", "ab"} {
		s.Accept(logOf(1, uint64(i+1), voters))
	}
	if len(s.Seals) != 2 || s.Seal().Ballot.Number != 4 {
		t.Errorf("the seals are %v", s.Seals)
	}
}
