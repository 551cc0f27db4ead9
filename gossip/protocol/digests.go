package protocol

import "slices"

// On busy nodes, the checksums of many ranges differ although nothing is lost: each node leaves out
// the items that it has seen change recently, and no two nodes see a change at the same moment. So
// an audit goes on to compare these ranges item by item, and skips an item that is recent on either
// node:
//
//	a → b   audit sums      checksums of all ranges
//	b → a   audit digests   the ranges that differ, and a digest of each item in them
//	a → b   audit wanted    the digests of b that a does not have, and the items of a that b does not have
//	b → a   audit reply     the items with those digests

// digest has 32 bits of the hash of an item's name, followed by 32 bits of the hash of its state.
// Those are 0 if the item is not to be compared.
type digest uint64

func newDigest(name, state uint64) digest {
	if state == 0 {
		return digest(name << 32)
	}
	return digest(name<<32 | max(1, state>>32))
}

func (d digest) name() digest    { return d >> 32 << 32 }
func (d digest) isRecent() bool  { return d == d.name() }
func (d digest) rangeOf() uint64 { return uint64(d>>32) % auditRanges }

// eachDigest is eachItem for the items' digests.
func (n *Node) eachDigest(p *peer, point []byte, visit func(id uint32, d digest)) bool {
	return n.eachItem(p, point, func(id uint32, name, state uint64) { visit(id, newDigest(name, state)) })
}

// sendDigests sends p the digests of the ranges of m. If they exceed maxDigests, it chooses some of
// the ranges at random.
func (n *Node) sendDigests(p *peer, m *auditMessage) {
	n.random.Shuffle(len(m.ranges), func(i, j int) { m.ranges[i], m.ranges[j] = m.ranges[j], m.ranges[i] })
	covered := m.covered()
	ok := n.eachDigest(p, m.point, func(_ uint32, d digest) {
		if covered[d.rangeOf()] {
			m.digests = append(m.digests, d)
		}
		for len(m.digests) > maxDigests {
			m.ranges = m.ranges[:len(m.ranges)*3/4]
			covered = m.covered()
			m.digests = slices.DeleteFunc(m.digests, func(d digest) bool { return !covered[d.rangeOf()] })
		}
	})
	if !ok {
		return
	}
	slices.Sort(m.ranges)
	slices.Sort(m.digests)
	m.digests = slices.Compact(m.digests)
	p.auditID = m.id
	n.sendStream(p, kindAuditDigests, m.encodeDigests(), nil, 0)
}

// compareDigests sends p the items that it lacks, and asks for those that this node lacks.
func (n *Node) compareDigests(p *peer, m *auditMessage) {
	if m.id != n.audit.id || m.id == 0 {
		return
	}
	n.audit.id = 0
	var ids []uint32
	covered := m.covered()
	matched := make([]bool, len(m.digests))
	ok := n.eachDigest(p, m.point, func(id uint32, ours digest) {
		if covered[ours.rangeOf()] && !match(m.digests, matched, ours) {
			ids = append(ids, id)
		}
	})
	var wanted []digest
	for i, theirs := range m.digests {
		if !matched[i] && !theirs.isRecent() {
			wanted = append(wanted, theirs)
		}
	}
	if !ok || len(ids)+len(wanted) == 0 {
		return
	}
	answer := auditMessage{id: m.id, point: m.point, digests: wanted, items: n.packRepairs(p, ids)}
	n.sendStream(p, kindAuditWanted, answer.encodeDigests(), nil, 0)
}

// match marks the digests in theirs that agree with ours, and reports whether our item needs no
// repair. A recent item agrees with any state.
func match(theirs []digest, matched []bool, ours digest) bool {
	agrees := ours.isRecent()
	i, _ := slices.BinarySearch(theirs, ours.name())
	for ; i < len(theirs) && theirs[i].name() == ours.name(); i++ {
		if theirs[i] == ours || theirs[i].isRecent() || ours.isRecent() {
			matched[i], agrees = true, true
		}
	}
	return agrees
}

// answerWanted sends p the items that it has asked for, and merges its items.
func (n *Node) answerWanted(p *peer, m *auditMessage) {
	if m.id != p.auditID || m.id == 0 {
		return
	}
	p.auditID = 0
	var ids []uint32
	if len(m.digests) > 0 {
		n.eachDigest(p, m.point, func(id uint32, d digest) {
			if _, isWanted := slices.BinarySearch(m.digests, d); isWanted {
				ids = append(ids, id)
			}
		})
	}
	if ours := n.packRepairs(p, ids); len(ours) > 0 {
		n.sendStream(p, kindAuditReply, ours, nil, 0)
	}
	n.repair(p, m.items)
}

// packRepairs packs as many items as fit into one stream, from a random one on. So items that p
// keeps rejecting do not hold up the others.
func (n *Node) packRepairs(p *peer, ids []uint32) []byte {
	if len(ids) == 0 {
		return nil
	}
	ids = slices.Compact(ids) // an item may have several digests
	first := n.random.IntN(len(ids))
	items, _ := n.pack(p, &queue{ids: slices.Concat(ids[first:], ids[:first])}, maxChunk)
	return items
}
