package raftlog

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

const (
	// slowSync is the duration from which a sync is slow. A request has 3 s, and can wait for two
	// syncs of the leader and a round trip.
	slowSync = time.Second
	// slowFor is the time after a slow sync in which a fast one does not show that the disk has
	// recovered.
	slowFor = 10 * time.Second
	// fasterBy is how many times as fast as the leader's own sync the other voters must confirm an
	// entry to count as faster. The margin keeps equally slow disks from passing the leadership around.
	fasterBy = 3
)

// noteSync records that a sync has taken the duration d, or is still running after it.
func (r *Replica) noteSync(d time.Duration) {
	wasSlow := !r.slowAt.IsZero()
	switch {
	case d >= slowSync:
		r.slowAt = time.Now()
		if !wasSlow {
			r.cfg.Logger.Warn("the disk is slow: a sync of the log of strict decisions takes a second or more; check the disk's load and its IOPS limit")
		}
	case wasSlow && time.Since(r.slowAt) > slowFor:
		r.slowAt = time.Time{}
		r.cfg.Logger.Info("the disk is no longer slow")
	}
}

// race compares a leader's disk with those of the other voters. After a slow sync, the leader sends
// the entries, and waits for a fraction of the time that it took itself. Voters that confirm them
// by then are faster, even with the round trip. So they need not report their speed.
type race struct {
	index uint64 // the last entry of the slow sync; 0: there is no race
	ends  int    // the tick at which the time is up
	lost  bool   // a majority of the voters was faster, not counting the leader
}

// startRace is called when a leader has synced new entries, which took the duration d.
func (s *session) startRace(d time.Duration) {
	s.race = race{}
	if d >= slowSync {
		c, _ := s.store.view()
		s.race = race{index: c.lastIndex(), ends: s.ticks + int(d/fasterBy/tickEvery)}
	}
}

// tickRace makes a leader resign if it has lost a race, and its next sync is slow too. It does not
// hand over, because that would wait for its disk.
func (s *session) tickRace() {
	if s.race.index != 0 && s.ticks <= s.race.ends {
		confirmed := 0
		s.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id != s.self.ID && !p.IsLearner && p.Match >= s.race.index {
				confirmed++
			}
		})
		s.race.lost = 2*confirmed > countVoters(s.applied.members)
	}
	if s.race.lost && s.writer.current != nil && s.writeTime() >= slowSync {
		s.cfg.Logger.Warn("this node steps down as the leader of strict limits, because the other voters have faster disks")
		s.resign = true
	}
}
