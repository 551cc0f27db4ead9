package core

import (
	"slices"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/persist/segment"
)

func newSegments(n *Node) *replica.Segments { return replica.NewSegments(n.replicated()) }

// quietNode is a node that is not run: its clock stands still.
func quietNode(t testing.TB) *Node {
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{fixture.Definition(t, "bench", 100, "10")}
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// An unreadable payload or clock is refused; what was read before it does no harm.
func TestAnUnreadableSegmentIsRefused(t *testing.T) {
	n := quietNode(t)
	n.Take("bench", "alice", 10)
	g := newSegments(n)
	good := replicatest.Store(t, g)[plan.Segments+n.Find("bench").Segment("alice")][0]
	clock := g.Clock()
	for what, s := range map[string]*segment.Segment{
		"no clock":      {Payload: good},
		"bad clock":     {Payload: good, Clock: append(slices.Clone(clock), 0)},
		"newer clock":   {Payload: good, Clock: append([]byte{9}, clock[1:]...)},
		"bad payload":   {Payload: good[:len(good)-1], Clock: clock},
		"other payload": {Payload: []byte("hello"), Clock: clock},
	} {
		if err := g.Join(s); err == nil {
			t.Errorf("%s: taken", what)
		}
	}
	if err := g.Join(&segment.Segment{Clock: clock}); err != nil {
		t.Errorf("without payload: %v", err)
	}
}
