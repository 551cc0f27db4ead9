package raftlog

import (
	"testing"
	"time"
)

func TestReplicaThatCannotApplyNeitherSkipsNorCampaigns(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b", "c")
		for _, n := range followers {
			set(c, &n.applyErr, errInjected)
		}
		c.commit(3, leader)
		c.powerOff(leader)
		time.Sleep(10 * time.Second)
		for _, n := range followers {
			if s := n.replica.Status(); s.Term != leader.term || s.Err == nil {
				c.t.Errorf("%s: %+v", n.name, s)
			}
		}
		set(c, &followers[1].applyErr, nil)
		if n := c.leader(); n != followers[1] || read(c, &n.state) != 3 {
			c.t.Errorf("%s leads with %d entries", n.name, read(c, &n.state))
		}
	})
}

func TestOnlyCompleteSnapshotTruncates(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.limits = &limits{large: 1, full: 1 << 20}
		n, _ := c.found("a")
		c.commit(3, n)
		truncate := n.store.Checkpoint()
		c.commit(2, n)
		if got := len(n.store.Entries()); got != 6 {
			c.t.Errorf("%d entries before the snapshot is complete, want 6", got)
		}
		set(c, &n.saved, 3)
		truncate(Snapshot{Writer: 9, Values: 4})
		if got := len(n.store.Entries()); got != 2 {
			c.t.Errorf("%d entries, want the 2 that the snapshot lacks", got)
		}
		c.powerOff(n)
		c.start(n)
		c.settle()
	})
}

func TestLogIsLostWithItsSnapshot(t *testing.T) {
	simulate(t, func(c *cluster) {
		_, followers := c.found("a", "b", "c")
		n := followers[0]
		c.commit(3, n)
		c.snapshot(n)
		old := n.store.Info().Self.ID
		c.powerOff(n)
		n.snapshotDamaged, n.state, n.saved = true, 0, 0
		c.start(n)
		if isVoter(c.settle().replica.Status().Members, old) {
			c.t.Error("the old ID still votes")
		}
	})
}

// startCopying founds a cluster of three, in which the follower slow has just begun a state copy
// that takes 10 s.
func startCopying(c *cluster) (leader, slow, other *testNode) {
	c.limits = &limits{large: 1 << 20, full: 1 << 20}
	leader, followers := c.found("a", "b", "c")
	slow, other = followers[0], followers[1]
	c.powerOff(slow)
	c.commit(3, leader)
	c.snapshot(leader)
	c.commit(3, leader)
	set(c, &slow.copyTime, 10*time.Second)
	c.start(slow)
	time.Sleep(time.Second)
	return leader, slow, other
}

func TestCopyIsAcknowledgedAfterItsSyncAndOnlyUpToItsStart(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, slow, _ := startCopying(c)
		time.Sleep(6 * time.Second) // the copy has read the leader's state
		c.commit(3, leader)
		if last := slow.store.Info().LastIndex; last > 2 {
			c.t.Errorf("the log reaches %d before the copy is synced", last)
		}
		c.settle()
		if copies := read(c, &slow.copies); copies != 1 {
			c.t.Errorf("%d copies", copies)
		}
	})
}

func TestCopyFromRestartedLeaderIsNotAcknowledged(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, _, other := startCopying(c)
		c.powerOff(leader, other)
		set(c, &leader.applyErr, errInjected) // the restarted leader cannot replay its log, so it has only its snapshot
		set(c, &c.drop, func(_, _ string, m message) bool { return m.kind == kindRaft })
		c.start(leader)
		time.Sleep(15 * time.Second)
		c.with(func() { leader.applyErr, c.drop = nil, nil })
		c.start(other)
		c.settle()
	})
}

func TestSurvivorOfTwoRestartsAlone(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, followers := c.found("a", "b")
		if !followers[0].replica.Leave(c.ctx) {
			c.t.Fatal("the follower was not removed")
		}
		c.powerOff(c.running()...)
		c.start(leader)
		c.commit(1, leader)
	})
}

func TestCopyThatOutlastsSeveralSnapshotsCatchesUp(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, slow, _ := startCopying(c)
		for range 30 {
			c.commit(1, leader)
			time.Sleep(time.Second)
			c.snapshot(leader)
		}
		if copies := read(c, &slow.copies); copies != 1 || !slow.replica.Status().CaughtUp {
			c.t.Errorf("%d copies, %+v", copies, slow.replica.Status())
		}
		if log, _ := leader.store.view(); len(log.entries) > 1 {
			c.t.Errorf("the leader still holds %d entries", len(log.entries))
		}
	})
}

func TestEntriesKeptForCopyAreBounded(t *testing.T) {
	simulate(t, func(c *cluster) {
		leader, _, _ := startCopying(c)
		c.commit(c.limits.full/2/entryOverhead, leader)
		c.snapshot(leader)
		time.Sleep(2 * time.Second)
		if log, _ := leader.store.view(); len(log.entries) > 0 {
			c.t.Errorf("the leader still holds %d entries", len(log.entries))
		}
	})
}
