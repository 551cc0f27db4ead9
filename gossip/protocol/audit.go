package protocol

import (
	"log/slog"
	"slices"
	"time"
)

// auditState is the state of anti-entropy, rule 5 of the package comment. An audit finds and
// repairs differences that no other rule has prevented. A node sends a peer the checksums of all
// ranges of its items, from which the State excludes items that changed recently. The two then
// compare the ranges that differ item by item (digests.go).
type auditState struct {
	next    time.Time
	id      uint64         // ID of the audit whose answer this node awaits, or 0
	started map[string]int // number of audits that each peer has started in this period
}

const maxAudits = 4 // most audits that one peer may start between two audits of this node

// scheduleAudit schedules the next audit after Config.AuditEvery, plus or minus 25%.
func (n *Node) scheduleAudit() {
	n.audit.next = n.now.Add(n.cfg.AuditEvery*3/4 + n.jitter(n.cfg.AuditEvery/2))
	n.audit.started = make(map[string]int)
}

// auditSoon moves the next audit to within four leases. It is called when this node's items may
// differ from those of its peers.
func (n *Node) auditSoon() {
	n.doubtAll()
	if at := n.now.Add(3*n.cfg.Lease + n.jitter(n.cfg.Lease)); at.Before(n.audit.next) {
		n.audit.next = at
	}
}

func (n *Node) jitter(most time.Duration) time.Duration {
	return time.Duration(n.random.Int64N(int64(most) + 1))
}

// tickAudit starts an audit with a random peer when it is time.
func (n *Node) tickAudit() {
	n.answerEarlyAudits()
	if n.now.Before(n.audit.next) || n.phase != Synced {
		return
	}
	n.scheduleAudit()
	var able []*peer
	for _, p := range n.peers {
		if p.hears != nil && p.founders != 0 && !p.refusedItems { // a peer that was silent must catch up on its backlog before it is audited
			able = append(able, p)
		}
		p.refusedItems = false
	}
	if len(able) == 0 {
		return
	}
	p := able[n.random.IntN(len(able))]
	m := auditMessage{id: n.random.Uint64(), point: n.cfg.State.AuditPoint(nil)}
	m.sums = n.checksums(p, m.point)
	if len(m.point) > maxPoint || m.sums == nil {
		return
	}
	n.audit.id = m.id
	n.sendStream(p, kindAuditSums, m.encodeSums(), nil, 0)
}

// answerEarlyAudits answers the peers whose checksums came after a silence, once they have had time
// to catch up.
func (n *Node) answerEarlyAudits() {
	for _, p := range n.peers {
		if m := p.earlyAudit; m != nil && p.hears != nil {
			p.earlyAudit = nil
			n.compareSums(p, m)
		}
	}
}

// compareSums answers the checksums of p with the ranges in which our items differ.
func (n *Node) compareSums(p *peer, m *auditMessage) {
	if len(m.sums) != auditRanges || n.phase != Synced || n.audit.started[p.Node] >= maxAudits {
		return
	}
	if p.hears == nil { // a busy node can seem silent while it computes its checksums
		p.earlyAudit = &auditMessage{id: m.id, point: slices.Clone(m.point), sums: m.sums}
		return
	}
	n.audit.started[p.Node]++
	sums := n.checksums(p, m.point)
	diff := auditMessage{id: m.id, point: m.point}
	for i := range sums {
		if sums[i] != m.sums[i] {
			diff.ranges = append(diff.ranges, uint64(i))
		}
	}
	if len(diff.ranges) > 0 {
		n.sendDigests(p, &diff)
	}
}

// checksums returns the checksum of each range of the items that p knows, or nil if the state fails.
func (n *Node) checksums(p *peer, point []byte) []uint64 {
	sums := make([]uint64, auditRanges)
	if !n.eachItem(p, point, func(_ uint32, name, state uint64) { sums[name%auditRanges] += state }) {
		return nil
	}
	return sums
}

// eachItem visits all items that p knows. It reports whether the state could do that.
func (n *Node) eachItem(p *peer, point []byte, visit func(id uint32, name, state uint64)) bool {
	err := n.cfg.State.AuditItems(point, p.commonVersion(), visit)
	if err != nil {
		n.log(slog.LevelDebug, "anti-entropy check failed", "peer", p.Node, "err", err)
	}
	return err == nil
}

// repair merges the items received in an audit. Other nodes may lack them too, so the items that
// changed are sent to all peers.
func (n *Node) repair(p *peer, items []byte) {
	changed, _ := n.unpack(items)
	if len(changed) == 0 {
		return
	}
	n.out.Repairs += len(changed)
	n.log(slog.LevelDebug, "anti-entropy repaired differences", "peer", p.Node, "items", len(changed))
	n.changed(changed, nil)
}
