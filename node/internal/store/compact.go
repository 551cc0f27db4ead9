package store

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// A dead slot is one that nobody writes to any more. These are how many a bucket may have before it is compacted.
const (
	maxDeadSlots   = 32
	maxStrictSlots = 1024 // for a strict limit. The leader does not wait for unreachable members, whose charges without a key may be lost
	maxSlotsApart  = 3072 // while a member is unreachable, whose takes may then be lost. Every release decodes 4,096
)

// foldsSince is the gossip version from which nodes merge folded buckets of any generation correctly.
const foldsSince = 7

// regenerates reports whether this node compacts a bucket. That can discard the takes of a member that is cut off, so it waits until every member has
// been reachable for two leases.
func (s *Store) regenerates(v *gossip.View, l *Limit, e *entry, coordinates bool) bool {
	a := s.cfg.Refill.State.Load()
	var live []crdt.Writer
	for _, m := range a.Expected(v) {
		live = append(live, crdt.Writer(m.Writer))
		if e.Folds() && m.Version < foldsSince {
			return false
		}
	}
	switch {
	case l.Strict: // a new generation could replace changes that are not committed yet, so only Draft.Pack starts one
		return coordinates && e.Folds() && e.DeadSlots(nil) > maxStrictSlots
	case s.ReachedAllFor() >= 2*s.cfg.Lease:
		return owner(a.Expected(v), e.key()) == s.cfg.Node && e.DeadSlots(live) > maxDeadSlots
	}
	reached := slices.DeleteFunc(slices.Clone(v.Members), func(m gossip.Member) bool { return !a.Reaches(m.Node) })
	return a.Majority && owner(reached, e.key()) == s.cfg.Node && e.DeadSlots(live) > maxSlotsApart
}

// owner returns the member that compacts a key's buckets. It does not use crdt.Rendezvous, because nodes of the first release choose by this hash.
// With two owners, each would begin a generation, and takes between the two would be lost.
func owner(members []gossip.Member, key string) (name string) {
	best := uint64(0)
	for _, m := range members {
		if score := crdt.HashKey(m.Node, key); name == "" || score > best {
			best, name = score, m.Node
		}
	}
	return name
}
