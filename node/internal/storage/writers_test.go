package storage

import (
	"slices"
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// A writer's keys may be deleted only if a reachable node knows that the writer has ended.
func TestWhoMayStillWriteIsLeftAlone(t *testing.T) {
	s := New(Config{Settings: &config.Config{Node: "edge-1"}, Writer: 11})
	v := &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1", Writer: 11}, {Node: "edge-2", Writer: 22}, {Node: "edge-3", Writer: 33}}}
	v.Known = append(slices.Clone(v.Members), gossip.Member{Node: "edge-4", Writer: 44, State: gossip.Left})
	a := &refill.Authority{Reachable: 2}
	a.Reach.Add(0)
	a.Reach.Add(1)
	for _, c := range []struct {
		node     string
		writer   uint64
		may, all bool // all: when every member is reachable
	}{
		{"edge-1", 11, true, true},
		{"edge-1", 1, false, false},
		{"edge-2", 22, true, true},
		{"edge-2", 21, false, false},
		{"edge-3", 33, true, true},
		{"edge-3", 32, true, false}, // cut off: it may have started again without our hearing of it
		{"edge-4", 44, true, false},
		{"stranger", 5, true, true},
	} {
		if got := s.mayWriteIn(v, a, c.node, c.writer); got != c.may {
			t.Errorf("%s %d behind a cut: %v", c.node, c.writer, got)
		}
		whole := &refill.Authority{Reachable: 3}
		for i := range 3 {
			whole.Reach.Add(i)
		}
		if got := s.mayWriteIn(v, whole, c.node, c.writer); got != c.all {
			t.Errorf("%s %d: %v", c.node, c.writer, got)
		}
	}
}
