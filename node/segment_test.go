package node

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/plan"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/replica"
	"github.com/openclaw/edge/node/replica/replicatest"
	"github.com/openclaw/edge/node/reserve"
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
	good := replicatest.Store(t, g)[2*plan.Segments+2*reserve.Segments+n.Find("bench").Segment("alice")][0]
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

// The keys of a writer are another's to delete only when somebody reachable knows it is gone.
func TestWhoMayStillWriteIsLeftAlone(t *testing.T) {
	n := quietNode(t)
	v := &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1", Writer: uint64(n.writer)}, {Node: "edge-2", Writer: 22}, {Node: "edge-3", Writer: 33}}}
	v.Known = append(slices.Clone(v.Members), gossip.Member{Node: "edge-4", Writer: 44, State: gossip.Left})
	a := &refill.Authority{Reachable: 2}
	a.Reach.Add(0)
	a.Reach.Add(1)
	for _, c := range []struct {
		node     string
		writer   uint64
		may, all bool // all: when every member is reachable
	}{
		{"edge-1", uint64(n.writer), true, true},
		{"edge-1", 1, false, false},
		{"edge-2", 22, true, true},
		{"edge-2", 21, false, false},
		{"edge-3", 33, true, true},
		{"edge-3", 32, true, false}, // cut off: it may have started again without our hearing of it
		{"edge-4", 44, true, false},
		{"stranger", 5, true, true},
	} {
		if got := n.mayWriteIn(v, a, c.node, c.writer); got != c.may {
			t.Errorf("%s %d behind a cut: %v", c.node, c.writer, got)
		}
		whole := &refill.Authority{Reachable: 3}
		for i := range 3 {
			whole.Reach.Add(i)
		}
		if got := n.mayWriteIn(v, whole, c.node, c.writer); got != c.all {
			t.Errorf("%s %d: %v", c.node, c.writer, got)
		}
	}
}

func TestASnapshotHasTheRecordsOfItsBuckets(t *testing.T) {
	n := quietNode(t)
	g := newSegments(n)
	var which []int
	for i := range g.Specs() {
		which = append(which, i)
	}
	made, stored := 0, map[reservations.ID]bool{}
	reserveOne := func() {
		if r, err := n.Reserve("bench", "alice", 1, time.Minute); err != nil || r.ID == "" {
			t.Fatal(r, err)
		}
		made++
	}
	for range 40 {
		reserveOne()
	}
	err := n.packCut(t.Context(), g, which, func(segment int, batch []byte) error {
		for made < 80 { // after the first records, and before the buckets
			reserveOne()
		}
		if g.Specs()[segment].Name[0] != 'r' {
			return nil
		}
		return reservations.Each(batch, func(r *reservations.Reservation) { stored[r.ID] = true })
	})
	if err != nil || len(stored) != made {
		t.Errorf("%d of %d estimates have their record: %v", len(stored), made, err)
	}
}
