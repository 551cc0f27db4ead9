package waiting

import (
	"cmp"
	"maps"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// ownership holds the inputs that determine which node owns each queue.
type ownership struct {
	candidates []gossip.Member
	edition    crdt.Edition // the version of the limits
}

func (o *ownership) equal(other *ownership) bool {
	sameRun := func(a, b gossip.Member) bool { return a.Writer == b.Writer }
	return o.edition == other.edition && slices.EqualFunc(o.candidates, other.candidates, sameRun)
}

// ownerOf returns the writer ID of a queue's owner. The queues of all limits that are in groups
// have the same owner, because they can share buckets. If there are no candidates, this node is the
// owner.
func (s *Service) ownerOf(b bucket) uint64 {
	candidates, hash := s.ownership.candidates, b.hash()
	if l := s.cfg.Decisions.Limiter.Find(b.Limit); l != nil && len(l.Groups) > 0 {
		hash = 0
	}
	name := crdt.Rendezvous(hash, len(candidates), func(i int) string { return candidates[i].Node })
	if i := slices.IndexFunc(candidates, func(m gossip.Member) bool { return m.Node == name }); i >= 0 {
		return candidates[i].Writer
	}
	return s.cfg.Writer
}

// followOwners moves the callers whose queues have a new owner, the most urgent first. Caller holds mu.
func (s *Service) followOwners() {
	current := ownership{
		candidates: slices.DeleteFunc(s.reachable(), func(m gossip.Member) bool { return m.NonVoter || s.loading[m.Writer] }),
		edition:    s.cfg.Decisions.Limiter.Edition(),
	}
	if current.equal(&s.ownership) {
		return
	}
	s.ownership = current
	for _, c := range slices.SortedFunc(maps.Values(s.callers), func(a, b *caller) int {
		return cmp.Or(cmp.Compare(a.request.Priority, b.request.Priority), cmp.Compare(a.id, b.id))
	}) {
		if c.owner() != s.ownerOf(c.request.Queue) {
			s.join(c)
		}
	}
}

// reachable returns the members that this node reaches, directly or through a peer. The list includes
// this node once it has joined. Any two nodes that reach a majority have a peer in common, so each
// is in the other's list.
//
// A member that has never announced its version is left out. All nodes must follow that rule, also
// during an upgrade, or a queue would have two owners.
func (s *Service) reachable() []gossip.Member {
	state := s.cfg.Refill.State.Load()
	return slices.DeleteFunc(slices.Clone(s.cfg.View().Members), func(m gossip.Member) bool {
		return m.Version == 0 || !state.HasLinkTo(m.Node)
	})
}
