package store

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// A dead slot is one that nobody writes to any more. These are how many a bucket may have before it
// is compacted.
const (
	maxDeadSlots   = 32
	maxStrictSlots = 1024 // for a strict limit; higher, because compacting can lose the charges of unreachable members
	maxSlotsApart  = 3072 // while a member is unreachable, whose takes compacting can lose
)

// regenerates reports whether this node should compact a bucket now. Compacting can discard the
// takes of a member that is cut off, so it normally waits until every member has been reachable for
// two gossip leases. The parameter coordinates is true on the leader of strict limits.
func (s *Store) regenerates(v *gossip.View, l *Limit, e *entry, coordinates bool) bool {
	a := s.cfg.Refill.State.Load()
	expected := a.Expected(v)
	var live []crdt.Writer
	for _, m := range expected {
		live = append(live, crdt.Writer(m.Writer))
	}
	switch {
	case l.Strict: // compacting a token bucket here could discard changes that are not committed yet, so Draft.Pack does that
		return coordinates && e.Folds() && e.DeadSlots(nil) > maxStrictSlots
	case s.ReachedAllFor() >= 2*s.cfg.Lease:
		return owner(expected, e.key()) == s.cfg.Node && e.DeadSlots(live) > maxDeadSlots
	}
	reached := slices.DeleteFunc(slices.Clone(v.Members), func(m gossip.Member) bool { return !a.Reaches(m.Node) })
	return a.Majority && owner(reached, e.key()) == s.cfg.Node && e.DeadSlots(live) > maxSlotsApart
}

// owner returns the member that compacts a key's buckets. Its hash differs from that of
// crdt.Rendezvous and must not change, because all nodes have to agree, also during an upgrade. If
// two nodes compacted the same bucket, one result would replace the other, and takes would be lost.
func owner(members []gossip.Member, key string) (name string) {
	best := uint64(0)
	for _, m := range members {
		if score := crdt.HashKey(m.Node, key); name == "" || score > best {
			best, name = score, m.Node
		}
	}
	return name
}
