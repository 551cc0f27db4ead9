package store

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/clock/timeofday"
	"github.com/openclaw/edge/node/internal/limit"
)

func TestFoldingDoesNotWaitForVersions(t *testing.T) {
	n, e := New(Config{Registry: &limit.Registry{Refill: refill.New(refill.Config{})}}), new(entry)
	for w := range crdt.Writer(maxStrictSlots + 1) {
		e.Raise(crdt.SlotID{Writer: w + 1, Serial: 1}, 0, 1)
	}
	strict := &Limit{Definition: crdt.Definition{Strict: true}}
	e.Gen = crdt.Generations // that of a quota
	v := &gossip.View{Members: []gossip.Member{{Node: "edge-2"}}}
	if !n.regenerates(v, strict, e, true) {
		t.Error("a member of unknown version prevents folding")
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
