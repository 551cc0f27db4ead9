package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/persist/snapshot"
)

// Segments are what snapshots consist of: each collection in up to 64 parts, by a hash that is the same on every node and for
// good. They are the collections as persist sees them (persist.State). One goroutine at a time calls them.
type Segments struct {
	Config
	specs   []snapshot.SegmentSpec
	numbers []uint64 // of each segment's newest change
	newest  uint64   // number given out
}

var _ snapshot.State = (*Segments)(nil)

// NewSegments makes the segments for persist.
func NewSegments(cfg Config) *Segments {
	g := &Segments{Config: cfg}
	for _, kind := range cfg.Kinds {
		for i := range kind.Segments {
			g.specs = append(g.specs, snapshot.SegmentSpec{Name: fmt.Sprintf(kind.Names, i), Prefix: kind.Prefix})
		}
	}
	g.numbers = make([]uint64, len(g.specs))
	return g
}

// Specs is all segments, in the order in which persist numbers them.
func (g *Segments) Specs() []snapshot.SegmentSpec { return g.specs }

// Changes numbers what has changed since the last call. What gossip drains between two calls
// may be numbered by both: a write too many, and none too few.
func (g *Segments) Changes(dst []uint64) []uint64 {
	g.Together.Lock() // what changes both a bucket and a reservation is in both numbers, or in none
	defer g.Together.Unlock()
	first := 0
	for _, kind := range g.Kinds {
		if set := kind.Changed(); set != 0 {
			g.newest++
			for i := range kind.Segments {
				if set>>i&1 == 1 {
					g.numbers[first+i] = g.newest
				}
			}
		}
		first += kind.Segments
	}
	return append(dst, g.numbers...)
}

// Pack emits the segments' batches, collection by collection.
func (g *Segments) Pack(ctx context.Context, which []int, emit func(segment int, batch []byte) error) error {
	g.Together.Hold(true)
	defer g.Together.Hold(false)
	first := 0
	for _, kind := range g.Kinds {
		var own []int
		for _, segment := range which {
			if i := segment - first; i >= 0 && i < kind.Segments {
				own = append(own, i)
			}
		}
		shifted := func(segment int, batch []byte) error { return emit(first+segment, batch) }
		if len(own) > 0 {
			if err := kind.Save(ctx, own, segment.MaxPayload, shifted); err != nil {
				return err
			}
		}
		first += kind.Segments
	}
	return nil
}

// Clock is the refill clock as this node knows it. It goes with every segment.
func (g *Segments) Clock() []byte {
	return g.Refill.AppendStored(nil)
}

// Join takes in a segment of another writer: its clock, as that of the own disk would be, and
// what it holds, as if a peer had sent it. An error means that it can never be of use.
func (g *Segments) Join(s *segment.Segment) error {
	clock, err := refill.DecodeStored(s.Clock)
	if err != nil {
		return err
	}
	g.Refill.Inherit(clock, s.Time)
	if len(s.Payload) == 0 {
		return nil
	}
	i := slices.IndexFunc(g.specs, func(spec snapshot.SegmentSpec) bool { return spec.Name == s.Name })
	for _, kind := range g.Kinds {
		if i >= 0 && i < kind.Segments {
			return kind.Load(s.Payload, s.Time, clock)
		}
		i -= kind.Segments
	}
	return errors.New("replica: unknown segment " + s.Name)
}

// Owns tells whether this node writes a segment into shared stores.
func (g *Segments) Owns(segment int) bool {
	v := g.View()
	return owner(v, g.Refill.State.Load(), g.specs[segment].Name) == v.Self
}

// rank orders the candidates for owning segments. Nodes of an older version may not know all that belongs into a segment. Non-voters come
// and go, and each change of its owner makes a segment be written again.
func rank(m *gossip.Member) int {
	if !m.NonVoter {
		return 2*m.Version + 1
	}
	return 2 * m.Version
}

// owner is the node that writes a segment: one of the highest rank among this node and the members that it reaches.
func owner(v *gossip.View, a *refill.Authority, segment string) string {
	n, highest := min(len(v.Members), refill.MaxMembers), 0
	reached := func(i int) bool { return v.Members[i].Node == v.Self || a.Reach.Has(i) }
	for i := range n {
		if reached(i) {
			highest = max(highest, rank(&v.Members[i]))
		}
	}
	name := crdt.Rendezvous(xxhash.Sum64String(segment), n, func(i int) string {
		if !reached(i) || rank(&v.Members[i]) < highest {
			return ""
		}
		return v.Members[i].Node
	})
	return cmp.Or(name, v.Self)
}
