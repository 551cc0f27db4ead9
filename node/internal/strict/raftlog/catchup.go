package raftlog

import (
	"context"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A follower that needs entries that the leader has truncated receives a Raft snapshot that
// contains no state. The follower copies the leader's state, and then asks whether the leader still
// leads in the same term, because a leader that restarted meanwhile may have served less than it
// had applied. Only then is the snapshot passed to the Raft library, which acknowledges it.

const (
	offerTicks      = 10 // ticks between a leader's repeated offers of a snapshot, since an offer can be lost
	warnAfterCopies = 5  // consecutive failed copies after which a warning is logged
)

// catchUp tracks a follower's copy of the leader's state.
type catchUp struct {
	offer  *pb.Message // the leader's snapshot message; nil if no copy is in progress
	from   string
	cancel context.CancelFunc // nil: Config.Copy has returned
	done   chan error
	failed int // the number of consecutive failed copies
}

func (c *catchUp) index() uint64 { return c.offer.GetSnapshot().GetMetadata().GetIndex() }

func (c *catchUp) isComplete() bool { return c.offer != nil && c.cancel == nil }

func (s *session) startCopy(ctx context.Context, from string, offer *pb.Message) {
	c := &s.catchUp
	if c.offer != nil || offer.GetTerm() < s.hard.term {
		return
	}
	c.offer, c.from = offer, from
	ctx, c.cancel = context.WithCancel(ctx)
	s.tasks.Go(func() { c.done <- s.copyFrom(ctx, from) })
}

func (r *Replica) copyFrom(ctx context.Context, node string) (err error) {
	defer recoverAsLost(&err)
	return r.cfg.Copy(ctx, node)
}

func (s *session) finishCopy(err error) {
	c := &s.catchUp
	c.cancel()
	c.cancel = nil
	if err == nil {
		c.failed = 0
		s.reportCopy()
		return
	}
	c.offer = nil
	c.failed++
	if c.failed == warnAfterCopies {
		s.cfg.Logger.Warn("cannot copy the state of strict limits from their leader; this node confirms no decisions until a retry succeeds",
			"peer", c.from, "err", err)
	}
}

func (s *session) reportCopy() {
	c, progress := &s.catchUp, kindCopying
	if c.isComplete() {
		progress = kindCopied
	}
	s.send(c.from, message{kind: progress, term: c.offer.GetTerm(), index: c.index()})
}

func (s *session) validateCopy(m message) {
	if s.leads() && m.term == s.hard.term {
		s.send(m.from.Node, message{kind: kindCopyValid, term: m.term, index: m.index})
	}
}

func (s *session) installCopy(m message) {
	c := &s.catchUp
	if c.isComplete() && m.term == c.offer.GetTerm() && m.index == c.index() {
		s.hearLeader(c.offer)
		s.step(c.offer)
		c.offer = nil
	}
}

func (s *session) tickCatchUp() {
	c := &s.catchUp
	switch {
	case c.offer == nil:
	case c.offer.GetTerm() >= s.hard.term:
		s.reportCopy()
	case c.isComplete():
		c.offer = nil
	default:
		c.cancel()
	}
	if s.ticks%offerTicks == 0 {
		s.expirePins()
	}
	if s.leads() && s.ticks%offerTicks == 0 {
		s.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if p.State == tracker.StateSnapshot {
				s.node.ReportSnapshot(id, raft.SnapshotFailure)
			}
		})
	}
}
