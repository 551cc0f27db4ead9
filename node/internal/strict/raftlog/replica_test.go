package raftlog

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestFollowerCommitsEarlyOnlyIfTwoAreMajority(t *testing.T) {
	for voters, want := range map[int]uint64{2: 1, 3: 1, 4: 0, 5: 0} {
		simulate(t, func(c *cluster) {
			leader, followers := c.found([]string{"a", "b", "c", "d", "e"}[:voters]...)
			set(c, &c.drop, func(_, to string, _ message) bool { return to == leader.name })
			c.propose(leader, 1)
			time.Sleep(time.Second)
			if got := read(c, &followers[0].state); got != want {
				c.t.Errorf("%d voters: %d entries applied, want %d", voters, got, want)
			}
		})
	}
}

func TestEarlyCommitNeedsCurrentTermAndStableVoters(t *testing.T) {
	for name, change := range map[string]func(*session, *pb.Entry){
		"":               func(*session, *pb.Entry) {},
		"earlier term":   func(_ *session, e *pb.Entry) { e.Term = new(uint64(1)) },
		"change":         func(_ *session, e *pb.Entry) { e.Type = pb.EntryConfChange.Enum() },
		"pending change": func(s *session, _ *pb.Entry) { s.lastChange = 4 },
		"learner":        func(s *session, _ *pb.Entry) { s.applied.members[0].Learner = true },
	} {
		s := &session{Replica: &Replica{self: Member{ID: 1}}, applied: position{members: []Member{{ID: 1}, {ID: 2}, {ID: 3}}}}
		e := &pb.Entry{Index: new(uint64(5)), Term: new(uint64(2))}
		m := &pb.Message{From: new(uint64(2)), Term: e.Term, Entries: []*pb.Entry{e}}
		change(s, e)
		s.commitEarly(m)
		if (m.GetCommit() == 5) != (name == "") {
			t.Errorf("%q: commit index %d", name, m.GetCommit())
		}
	}
}

func TestNothingIsAppliedBeforeLeaderAndFollowerHaveSynced(t *testing.T) {
	for _, slow := range []string{"a", "b"} {
		simulate(t, func(c *cluster) {
			leader, _ := c.found("a", "b")
			set(c, &c.nodes[slow].syncTime, time.Second)
			c.propose(leader, 1)
			time.Sleep(time.Second / 2)
			if read(c, &c.highest) != 0 {
				c.t.Errorf("applied before %s has synced", slow)
			}
		})
	}
}

func TestOnlyLoneNodeAppliesBeforeItSyncs(t *testing.T) {
	for _, alone := range []bool{false, true} {
		simulate(t, func(c *cluster) {
			n, _ := c.found("a")
			set(c, &n.alone, alone)
			syncs := read(c, &n.syncs)
			c.commit(1, n)
			if synced := read(c, &n.syncs) > syncs; synced == alone {
				c.t.Errorf("alone: %v, synced: %v", alone, synced)
			}
			time.Sleep(200 * time.Millisecond)
			c.powerOff(n)
			c.start(n)
			c.settle()
		})
	}
}

func TestProposalsShareSyncsAndDoNotWaitForAcknowledgements(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c")
		time.Sleep(time.Second)
		c.with(func() { leader.syncs, leader.syncTime = 0, 20*time.Millisecond })
		set(c, &c.drop, func(_, _ string, m message) bool { return m.raft.GetType() == pb.MsgAppResp })
		for range 100 {
			c.propose(leader, 1)
			time.Sleep(time.Millisecond)
		}
		c.commit(0, followers[0])
		if syncs := read(c, &leader.syncs); syncs > 10 {
			c.t.Errorf("%d syncs", syncs)
		}
	})
}

func TestFailoverTakesOneElection(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 80 * time.Millisecond, 300 * time.Millisecond} {
		simulate(t, func(c *cluster) {
			c.delay = roundTrip / 2
			c.found("a", "b", "c")
			for range 5 {
				old := c.settle()
				term := old.replica.Status().Term
				c.powerOff(old)
				time.Sleep(2800 * time.Millisecond) // less than a request's deadline
				if !slices.ContainsFunc(c.running(), func(n *testNode) bool { return n.replica.Status().Leading }) {
					c.t.Errorf("round trip %v: no leader", roundTrip)
				}
				c.start(old)
				if got := c.settle().replica.Status().Term; got != term+1 {
					c.t.Errorf("round trip %v: term %d follows %d", roundTrip, got, term)
				}
			}
		})
	}
}

// Voters campaign in the order of their names, and the two that fail here would be first. Only the
// last voter has the last entry. The election must wait neither for the failed voters nor for those
// with a shorter log.
func TestFailoverWaitsForNoFailedVoterOrShortLog(t *testing.T) {
	for name, test := range map[string]struct {
		drops  func(from, to bool) bool // whether to drop a message, given whether its sender and its recipient have failed
		within time.Duration
	}{
		"cut off":   {func(from, to bool) bool { return from || to }, 2000 * time.Millisecond},
		"only send": {func(from, to bool) bool { return !from && to }, 2400 * time.Millisecond},
	} {
		simulate(t, func(c *cluster) {
			c.delay = 75 * time.Millisecond
			leader, followers := c.found("a", "b", "c", "d", "e")
			failed := map[string]bool{leader.name: true, followers[0].name: true}
			term, last := leader.replica.Status().Term, followers[3]
			set(c, &c.drop, func(from, to string, m message) bool {
				hasEntries := len(m.raft.GetEntries()) > 0
				if hasEntries && to == last.name {
					return false
				}
				withholdsEntries := hasEntries && from == leader.name && !failed[to]
				return withholdsEntries || test.drops(failed[from], failed[to])
			})
			c.propose(leader, 1)
			time.Sleep(test.within)
			if s := last.replica.Status(); !s.Leading || s.Term != term+1 {
				c.t.Errorf("%s: after term %d, the voter with the longest log has the status %+v", name, term, s)
			}
		})
	}
}

func TestCandidateAsksAgainWhenAVoterLosesItsLeader(t *testing.T) {
	for range 10 { // the pause between two rounds of PreVote is random
		simulate(t, func(c *cluster) {
			leader, followers := c.found("a", "b", "c")
			early, late := followers[0], followers[1]
			began := time.Now()
			var announced time.Time
			// The leader receives nothing. One follower hears that it resigns; the other hears only
			// its heartbeats, and those for longer.
			set(c, &c.drop, func(from, to string, m message) bool {
				if from == late.name && (m.kind == kindLeaderless || m.kind == kindCandidate) {
					announced = cmp.Or(announced, time.Now())
				}
				switch {
				case from != leader.name:
					return to == leader.name
				case to == early.name:
					return m.kind == kindRaft
				}
				return time.Since(began) > 7*tickEvery
			})
			c.await("a new leader", func() bool { return early.replica.Status().Leading || late.replica.Status().Leading })
			if waited := time.Since(read(c, &announced)); waited > tickEvery {
				t.Errorf("the election ended %v after the second voter had lost its leader", waited)
			}
		})
	}
}

func TestLeaderOutlastsSlowDisksSlowLinksAndReturningVoter(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.delay = 150 * time.Millisecond
		for _, n := range c.nodes {
			n.syncTime = 1800 * time.Millisecond
		}
		leader, followers := c.found("a", "b", "c")
		term := leader.replica.Status().Term
		for i := range 10 {
			set(c, &followers[0].cut, i%2 == 0)
			c.commit(1, leader)
		}
		if got := c.settle().replica.Status().Term; got != term {
			c.t.Errorf("term %d became %d", term, got)
		}
	})
}

// The followers apply the removal only after a sync, so the handover reaches them first.
func TestHandoverFollowsChangeOfMembersWithoutTimeout(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c", "d")
		c.with(func() { followers[0].syncTime, followers[1].syncTime = 400*time.Millisecond, 400*time.Millisecond })
		followers[2].replica.Leave(c.ctx)
		term := leader.replica.Status().Term
		go leader.replica.Leave(c.ctx)
		time.Sleep(electionTicks * tickEvery)
		if followers[0].replica.Status().Term == term {
			c.t.Error("no election has begun before the handover's timeout")
		}
	})
}

func TestVoterWithSlowDiskCampaignsLast(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c", "d", "e")
		set(c, &followers[0].syncTime, 1500*time.Millisecond)
		c.commit(1, followers[0])
		c.powerOff(leader)
		term := followers[0].replica.Status().Term
		if next := c.leader(); next != followers[1] || next.replica.Status().Term != term+1 {
			c.t.Errorf("%s leads in term %d, after term %d", next.name, next.replica.Status().Term, term)
		}
	})
}

func TestFaultyLeaderIsReplacedAndRecovers(t *testing.T) {
	for name, fault := range map[string]func(*testNode){
		"full disk":    func(n *testNode) { n.diskErr = errInjected },
		"hung disk":    func(n *testNode) { n.syncTime = 30 * time.Second },
		"cannot apply": func(n *testNode) { n.applyErr = errInjected },
		"cut off":      func(n *testNode) { n.cut = true },
	} {
		simulate(t, func(c *cluster) {
			n, followers := c.found("a", "b", "c")
			c.with(func() { fault(n) })
			c.propose(n, 1)
			time.Sleep(5 * time.Second)
			if s := n.replica.Status(); s.Leading || (s.Err == nil) != n.cut {
				c.t.Errorf("%s: %+v", name, s)
			}
			c.commit(1, followers[0])
			c.with(func() { n.diskErr, n.applyErr, n.syncTime, n.cut = nil, nil, 0, false })
			c.settle()
		})
	}
}

func TestFullLogStopsGrowingUntilSnapshot(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.limits = &limits{large: 1, full: 20 * entryOverhead}
		leader, followers := c.found("a", "b", "c")
		set(c, &followers[0].copyTime, time.Hour) // delay state copies, because one would also truncate the follower's log
		for range 10 {
			c.commit(10, leader)
			c.snapshot(leader, followers[1])
		}
		n := followers[0]
		if err := n.replica.Status().Err; !errors.Is(err, errFull) || len(n.store.Entries()) > 30 {
			c.t.Errorf("%d entries, error %v", len(n.store.Entries()), err)
		}
		c.snapshot(n)
		c.await("the error to end", func() bool { return n.replica.Status().Err == nil })
	})
}

func TestDroppedProposalEndsTerm(t *testing.T) {
	simulate(t, func(c *cluster) {
		n, _ := c.found("a")
		term := n.replica.Status().Term
		for _, size := range []int{MaxEntry + 1, 1} {
			if err := n.replica.Propose(term, make([]byte, size)); !errors.Is(err, ErrDropped) {
				c.t.Errorf("%d bytes: %v", size, err)
			}
		}
		if c.leader().replica.Status().Term == term {
			c.t.Error("the term continues")
		}
	})
}

func TestPanicLosesOnlyThisReplica(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c")
		n, from := followers[0], leader.store.Info()
		beyond := &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &from.Self.ID, To: &n.replica.self.ID, Term: &from.Term, Commit: new(uint64(99))}
		n.replica.Receive((&message{log: from.Log, from: from.Self, raft: beyond}).encode())
		if err := <-n.done; !errors.Is(err, ErrLost) {
			c.t.Errorf("Run returned %v", err)
		}
		close(n.done)
		c.powerOff(n)
		if !openStore(c.t, n.dir).Info().Lost {
			c.t.Error("the log is usable after a restart")
		}
		c.commit(1, leader)
	})
}

func TestYieldHandsOverAndKeepsTheVote(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c")
		followers[0].replica.Yield(c.ctx)
		time.Sleep(time.Second)
		leader.replica.Yield(c.ctx)
		time.Sleep(tickEvery)
		if s := followers[1].replica.Status(); !s.Leading || countVoters(s.Members) != 3 {
			c.t.Errorf("the only voter that keeps running has the status %+v", s)
		}
	})
}

func TestGracefulStop(t *testing.T) {
	for name, test := range map[string]struct {
		dead, leave string // node names; node a is the leader
		removed     bool
	}{
		"follower":            {"", "b", true},
		"leader":              {"", "a", true},
		"leader and follower": {"", "ab", true},
		"all":                 {"", "abc", false},
		"needed follower":     {"c", "b", false},
		"needed leader":       {"c", "a", false},
		"no leader":           {"ac", "b", false},
	} {
		simulate(t, func(c *cluster) {
			c.found("a", "b", "c")
			for _, node := range test.dead {
				c.powerOff(c.nodes[string(node)])
			}
			time.Sleep(10 * time.Millisecond)
			var leaving sync.WaitGroup
			for _, node := range test.leave {
				leaving.Go(func() {
					n := c.nodes[string(node)]
					if removed := n.replica.Leave(c.ctx); removed != test.removed {
						c.t.Errorf("%s: %s removed: %v", name, n.name, removed)
					}
					c.powerOff(n)
				})
			}
			leaving.Wait()
			if test.removed {
				c.commit(1, c.nodes["c"])
			}
			for _, node := range test.leave + test.dead {
				c.start(c.nodes[string(node)])
			}
			c.settle()
		})
	}
}
