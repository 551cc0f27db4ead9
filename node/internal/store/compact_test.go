package store

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/timeofday"
)

func TestFoldingWaitsForOlderMembers(t *testing.T) {
	n, e := New(Config{Registry: &limit.Registry{Refill: refill.New(refill.Config{})}}), new(entry)
	for w := range crdt.Writer(maxStrictSlots + 1) {
		e.Raise(crdt.SlotID{Writer: w + 1, Serial: 1}, 0, 1)
	}
	strict := &Limit{Definition: crdt.Definition{Strict: true}}
	for _, c := range []struct {
		gen     uint32
		version int
		want    bool
	}{{64, 6, false}, {64, 7, true}} {
		e.Gen = c.gen
		v := &gossip.View{Members: []gossip.Member{{Node: "edge-2", Version: c.version}}}
		if got := n.regenerates(v, strict, e, true); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// A quota's bucket whose old slots were folded into one must not be evicted. Peers would treat the
// takes from a new bucket as already included in the folded slot, and drop them.
func TestFoldedQuotaIsNotEvicted(t *testing.T) {
	s := New(Config{Registry: &limit.Registry{Time: &timeofday.Clock{Config: timeofday.Config{Wall: time.Now}}}})
	l := &Limit{Definition: crdt.Definition{Capacity: 10 * crdt.Token, Window: crdt.Lifetime, Present: crdt.Present{First: crdt.Generations}}}
	var b crdt.Bucket
	b.Charge(&l.Definition, 0, crdt.Token, crdt.SlotID{Writer: 1, Serial: 1})
	if !s.mayDrop(l, &b, 0, crdt.Token) {
		t.Fatal("a bucket with one used token stays")
	}
	b.Regenerate(&l.Definition, 0)
	if s.mayDrop(l, &b, 0, crdt.Token) {
		t.Error("a folded bucket may be evicted")
	}
}
