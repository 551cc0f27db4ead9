package storage

import (
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/refill"
)

// mayWrite reports whether a writer may still write to a store, which is assumed unless the writer is known to have ended. During a partition, this
// node's view may be stale. So a writer has ended only if its node is reachable and has a newer writer, or if its node has left and all members are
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

// Hears reports whether this node receives a writer's data by gossip, now or once a partition ends. That is so if the writer is a member's newest,
// this node has been in contact with it, and this node has caught up. What the other side of a partition has stored must not be read earlier: it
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
