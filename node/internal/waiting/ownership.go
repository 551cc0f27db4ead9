package waiting

import (
	"cmp"
	"maps"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// ownership holds the inputs that determine which node owns each queue.
type ownership struct {
	candidates []gossip.Member
	edition    crdt.Edition // the version of the limits
	isMixed    bool         // a member predates peerapi.QueueRelaysSince, so owners must be chosen by its rules
}

func (o *ownership) equal(other *ownership) bool {
	sameRun := func(a, b gossip.Member) bool { return a.Writer == b.Writer }
	return o.edition == other.edition && o.isMixed == other.isMixed && slices.EqualFunc(o.candidates, other.candidates, sameRun)
}

// ownerOf returns the writer ID of a queue's owner. The queues of all limits that are in groups
// have the same owner, because they can share buckets. If there are no candidates, this node is the
// owner.
func (s *Service) ownerOf(b bucket) uint64 {
	candidates, hash := s.ownership.candidates, b.hash()
	if l := s.cfg.Decisions.Limiter.Find(b.Limit); l != nil && len(l.Groups) > 0 && !s.ownership.isMixed {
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
		isMixed:    s.isMixed(),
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

// reachable returns the members that support queues and that this node reaches, directly or through
// a peer. The list includes this node once it has joined. Any two nodes that reach a majority have
// a peer in common, so each is in the other's list.
func (s *Service) reachable() []gossip.Member {
	state := s.cfg.Refill.State.Load()
	reaches := state.HasLinkTo
	if s.isMixed() {
		reaches = state.Reaches
	}
	return slices.DeleteFunc(slices.Clone(s.cfg.View().Members), func(m gossip.Member) bool {
		return !peerapi.Supports(m, peerapi.QueuesSince, peerapi.AssumeOlder) || !reaches(m.Node)
	})
}

// isMixed reports whether any member runs a version before peerapi.QueueRelaysSince. A member that
// is still joining must not move the queues. Released nodes use the same assumption, and any other
// would give a queue two owners.
func (s *Service) isMixed() bool {
	return !peerapi.AllSupport(s.cfg.View().Members, peerapi.QueueRelaysSince, peerapi.IgnoreZero)
}
