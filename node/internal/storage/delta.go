package storage

import (
	"context"

	"github.com/openclaw/edge/node/internal/delta"
	"github.com/openclaw/edge/node/replica"
	"github.com/openclaw/edge/persist/segment"
)

// The methods in this file make package snapshot write deltas. It detects them through its unexported interface deltaState, which documents them. A
// family is the segments of one collection, and is named by the first.

// deltaRequest must be identical to the type of that name in package snapshot.
type deltaRequest = struct {
	Family   int
	Segments uint64
}

// family is a collection that has deltas.
type family struct {
	delta.Collection
	segments int
}

// familiesOf returns the collections that have deltas, by their first segment.
func familiesOf(kinds []replica.Kind) map[int]family {
	families, first := map[int]family{}, 0
	for _, kind := range kinds {
		var c any = kind.Collection
		if buckets := BucketsOf(kind); buckets != nil {
			c = buckets
		}
		if deltas := delta.Of(c); deltas != nil {
			families[first] = family{deltas, kind.Segments}
		}
		first += kind.Segments
	}
	return families
}

func (s *state) Families() map[int]int {
	sizes := map[int]int{}
	for first, f := range s.families {
		sizes[first] = f.segments
	}
	return sizes
}

func (s *state) NextDelta(family int) (size int, whole uint64) { return s.families[family].Next() }

func (s *state) IsLinked(segment int) bool { return IsRecorded(s.kindOf[segment]) }

// PackWithDeltas packs the deltas last, so that they have the newest copy of each bucket.
func (s *state) PackWithDeltas(ctx context.Context, which []int, deltas []deltaRequest, emit func(segment int, batch []byte) error) error {
	return s.packCut(ctx, which, emit, func() error {
		for first, f := range s.families {
			var sets []uint64
			var numbers []int
			for k, d := range deltas {
				if d.Family == first {
					sets = append(sets, d.Segments)
					numbers = append(numbers, ^k)
				}
			}
			if len(sets) == 0 {
				continue
			}
			err := f.Save(ctx, sets, segment.MaxPayload, func(set int, batch []byte) error { return emit(numbers[set], batch) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *state) JoinChain(family int) func(v *segment.Segment, isDelta bool, segments uint64) error {
	read := s.families[family].NewReader()
	return func(v *segment.Segment, isDelta bool, segments uint64) error {
		return read(delta.Value{Sequence: v.Sequence, IsDelta: isDelta, Segments: segments}, func() error { return s.Join(v) })
	}
}
