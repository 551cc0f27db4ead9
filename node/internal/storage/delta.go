package storage

import (
	"context"

	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/persist/snapshot"
)

// The methods in this file make package snapshot write deltas. A family is the segments of one
// collection, and is named by the first.

var _ snapshot.DeltaState = (*state)(nil)

// family is a collection that has deltas.
type family struct {
	delta.Collection
	kind replica.Kind
}

// familiesOf returns the collections that have deltas, by their first segment.
func familiesOf(kinds []replica.Kind) map[int]family {
	families, first := map[int]family{}, 0
	for _, kind := range kinds {
		if buckets := BucketsOf(kind); buckets != nil {
			families[first] = family{store.Deltas(&buckets.Collection), kind}
		} else if pages, ok := kind.Collection.(*rating.Pages); ok {
			families[first] = family{pages.Deltas(), kind}
		}
		first += kind.Segments
	}
	return families
}

func (s *state) Families() map[int]int {
	sizes := map[int]int{}
	for first, f := range s.families {
		sizes[first] = f.kind.Segments
	}
	return sizes
}

func (s *state) NextDelta(family int) (size int, whole uint64) { return s.families[family].Next() }

// PackWithDeltas packs the deltas last, so that they have the newest copy of each bucket.
func (s *state) PackWithDeltas(ctx context.Context, which []int, deltas []snapshot.DeltaRequest, emit func(segment int, batch []byte) error) error {
	s.Together.Hold(true)
	defer s.Together.Hold(false)
	if err := s.Pack(ctx, which, emit); err != nil {
		return err
	}
	for first, f := range s.families {
		var requests []delta.Request
		var numbers []int
		for k, d := range deltas {
			if d.Family == first {
				requests = append(requests, delta.Request{Segments: d.Segments, Note: d.Note})
				numbers = append(numbers, ^k)
			}
		}
		if len(requests) == 0 {
			continue
		}
		err := f.Save(ctx, requests, segment.MaxPayload, func(k int, batch []byte) error { return emit(numbers[k], batch) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *state) JoinChain(family int) snapshot.ChainJoiner {
	read := s.families[family].NewReader()
	return func(v *segment.Segment, isDelta bool, segments uint64) ([]byte, error) {
		return read(delta.Value{Sequence: v.Sequence, IsDelta: isDelta, Segments: segments}, func() error { return s.Join(v) })
	}
}
