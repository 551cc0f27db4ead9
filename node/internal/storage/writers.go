package storage

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/snapshot"
)

const forgetTimeout = 8 * time.Second

// mayWrite reports whether a writer may still write to a store, which is assumed unless the writer
// is known to have ended. During a partition, this node's view may be stale. So a writer has ended
// only if its node is reachable and has a newer writer, or if its node has left and all members are
// reachable.
func (s *Service) mayWrite(node string, writer uint64) bool {
	return s.mayWriteIn(s.cfg.Gossip.View(), s.cfg.Refill.State.Load(), node, writer)
}

func (s *Service) mayWriteIn(v *gossip.View, a *refill.Authority, node string, writer uint64) bool {
	if node == s.cfg.Settings.Node {
		return writer == s.cfg.Writer
	}
	for i := range min(len(v.Members), refill.MaxMembers) {
		if m := &v.Members[i]; m.Node == node {
			return m.Writer == writer || !a.Reach.Has(i)
		}
	}
	for i := range v.Known {
		if v.Known[i].Node == node { // left or forgotten
			return !a.ReachesAll(v)
		}
	}
	return true // an unknown node may be a member that has not contacted this one yet
}

// Hears reports whether this node receives a writer's data by gossip, now or once a partition ends.
// That is so if the writer is a member's newest, this node has been in contact with it, and this
// node has caught up. What the other side of a partition has stored must not be read earlier: it
// includes the refill time that that side has used, and both sides would use it.
func (s *Service) Hears(node string, writer uint64) bool {
	if !s.cfg.Limiter.CaughtUp() {
		return false
	}
	v := s.cfg.Gossip.View()
	for i := range v.Members {
		if m := &v.Members[i]; m.Node == node {
			return m.Node != v.Self && m.Writer == writer && !m.ProvenAt.IsZero()
		}
	}
	return false
}

// UnknownWriters returns the nodes that have values in the stores, but are not and were not members
// of the cluster, as far as this node knows.
func (s *Service) UnknownWriters(stats persist.Stats) []string {
	v := s.cfg.Gossip.View()
	return slices.DeleteFunc(stats.Writers, func(node string) bool {
		isNamed := func(m gossip.Member) bool { return m.Node == node }
		return node == s.cfg.Settings.Node || slices.ContainsFunc(v.Members, isNamed) || slices.ContainsFunc(v.Known, isNamed)
	})
}

// Forget has the stored values of a node that is not a member deleted, once their data is saved
// again. See snapshot.Manager.Forget.
func (s *Service) Forget(node string) error {
	if !slices.Contains(s.UnknownWriters(s.Stats()), node) {
		return snapshot.ErrNoValues
	}
	ctx, cancel := context.WithTimeout(context.Background(), forgetTimeout)
	defer cancel()
	return s.snapshots.Forget(ctx, node)
}
