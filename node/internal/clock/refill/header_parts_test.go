package refill

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// partsHeader is a header of format 1 as 270fc67 writes it. The node divides its clock into its own
// part and two others, of which each header has one. Every node divides it in another way.
func (n *node) partsHeader(v *gossip.View) []byte {
	var own, other crdt.Readings
	for p, reading := range n.reading {
		other[p] = crdt.Instant(n.writer) * crdt.Instant(time.Second)
		own[p] = reading - 2*other[p]
	}
	n.turn++
	a := n.State.Load()
	b := binary.BigEndian.AppendUint64([]byte{partsFormat}, v.Roster)
	b = a.votes.append(append(a.Reach.append(b), 0))
	b = append(b, 1, 0, 3, 2)
	b = append(appendReadings(append(b, 0), own), 0, 0, 0)
	b = append(b, 1, "*x"[n.turn/2%2])
	return append(appendReadings(b, other), 0, 0, 0)
}

func TestAnEmptyNodeLearnsTheClockFromHeadersWithParts(t *testing.T) {
	w := newWorld(t, 3)
	w.pass(time.Minute)
	empty := w.nodes[0]
	w.nodes[1].sendsParts, w.nodes[2].sendsParts = true, true
	want := time.Duration(w.nodes[1].Reading(crdt.Quorum)) + time.Second
	w.start(empty, Saved{})
	w.meet()
	w.pass(time.Second)
	got := time.Duration(empty.Reading(crdt.Quorum))
	if !empty.Informed() || got < want-time.Second || got > want+time.Second {
		t.Errorf("informed: %v, at %v, want %v", empty.Informed(), got, want)
	}
	if reach, ok := empty.ReachOf("n1", w.view(empty)); !ok || reach.len() != 3 {
		t.Errorf("n1 reaches %d of 3 members", reach.len())
	}
}

func TestATruncatedHeaderWithPartsIsRefused(t *testing.T) {
	w := newWorld(t, 2)
	header := w.nodes[1].partsHeader(w.view(w.nodes[1]))
	for size := 1; size < len(header); size++ {
		if err := w.nodes[0].Hear("n1", header[:size]); err == nil {
			t.Errorf("the first %d of %d bytes are accepted", size, len(header))
		}
	}
}
