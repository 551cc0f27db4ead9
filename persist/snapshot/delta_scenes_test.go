package snapshot

import (
	"context"
	"time"
)

// deltaScenes are the scenes with a family of two segments.
var deltaScenes = []scene{
	// A chain ends, and later deltas take its keys or a reconcile deletes them. The node may be
	// killed at any step.
	{"own chain", func(s *stage) {
		s.deltas = true
		s.add("a", 7, func(a *actor) {
			s.change(a, 1)
			s.change(a, 2)
			s.change(a, 3)
			time.Sleep(70 * time.Second)
			a.h.discardDeltas()
			s.change(a, 4)
			s.change(a, 5)
			s.reconcile(a)
			time.Sleep(70 * time.Second)
			s.change(a, 6)
			s.reconcile(a)
		}).free = reads
		s.kills, s.ticks = 1, 1
	}},
	// KV fails for one delta, so the next delta alone would leave a gap.
	{"missed delta", func(s *stage) {
		s.deltas = true
		s.add("a", 7, func(a *actor) {
			s.change(a, 1)
			a.kvFails.Store(true)
			a.y.raise(0, "once", 1)
			s.change(a, 2)
			a.kvFails.Store(false)
			time.Sleep(70 * time.Second)
			s.change(a, 3)
			s.change(a, 4)
			time.Sleep(70 * time.Second)
			s.reconcile(a)
		}).free = reads
		s.kills, s.ticks = 1, 1
	}},
	// Two nodes take over one segment each of a dead node's chain, and either may be killed.
	{"adoption of a chain by two owners", func(s *stage) {
		s.deltas = true
		s.leftChain("b", 7)
		for i, name := range []string{"a", "c"} {
			a := s.adopter(name, 3)
			a.writer.Store(uint64(1 + i))
			a.h.cfg.Writer = uint64(1 + i)
			a.y.owns = func(segment int) bool { return segment == i }
			a.free = reads
		}
		s.kills = 1
	}},
	// A node hands a segment to an owner that lacks its last change, and then ends its chain.
	{"change of owner", func(s *stage) {
		s.deltas = true
		s.add("a", 7, func(a *actor) {
			s.change(a, 1)
			s.change(a, 2)
			a.y.owns = func(segment int) bool { return segment == 0 }
			s.change(a, 3)
			a.h.discardDeltas()
			s.change(a, 4)
			time.Sleep(70 * time.Second)
			s.reconcile(a)
		}).free = reads
		s.kills, s.ticks = 1, 1
	}},
}

// change raises a number in both segments, and saves.
func (s *stage) change(a *actor, number int) {
	a.y.raise(0, a.name, number)
	a.y.raise(1, a.name, number)
	s.save(a)
}

// leftChain stores two bases and a delta as if a writer had left them when it died.
func (s *stage) leftChain(node string, writer uint64) {
	y := newToy(toySegments)
	cfg := toyConfig(y, s.kv, nil, nil)
	cfg.Node, cfg.Writer, cfg.Segments = node, writer, cfg.Segments[:2]
	withDeltas(&cfg)
	h, _ := New(cfg)
	for number := range 2 {
		y.raise(0, node, 1+number)
		y.raise(1, node, 1+number)
		_ = h.save(context.Background(), true)
	}
	acknowledged(h, y, s.acked)
}
