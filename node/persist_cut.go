package node

import (
	"context"
	"slices"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/replica"
	"github.com/openclaw/edge/node/reserve"
	"github.com/openclaw/edge/persist/segment"
)

// Pack packs the given segments so that their buckets and reservation records are consistent with each other.
func (s keptSegments) Pack(ctx context.Context, which []int, emit func(segment int, batch []byte) error) error {
	return s.keeper.n.packCut(ctx, s.Segments, which, emit)
}

// packCut is like Segments.Pack, but uses a reserve.Cut to keep buckets and reservation records consistent while requests change them. Records that
// change during packing are added to the last batch of their kind, regardless of their segment, because a separate batch would cost another write.
func (n *Node) packCut(ctx context.Context, g *replica.Segments, which []int, emit func(segment int, batch []byte) error) error {
	cut := reserve.BeginCut(n.Reservations, segment.MaxPayload)
	defer cut.End()
	var kindOf []uint8
	for _, kind := range g.Kinds {
		kindOf = append(kindOf, slices.Repeat([]uint8{kind.ID}, kind.Segments)...)
		if buckets := bucketsOf(kind); buckets != nil {
			buckets.Cut = cut
		}
	}
	type heldBatch struct {
		segment int
		data    []byte
	}
	last := map[uint8]heldBatch{}
	err := g.Pack(ctx, which, func(segment int, batch []byte) error {
		if !isRecorded(kindOf[segment]) {
			return emit(segment, batch)
		}
		before, held := last[kindOf[segment]]
		last[kindOf[segment]] = (heldBatch{segment, slices.Clone(batch)})
		if held {
			return emit(before.segment, before.data)
		}
		return nil
	})
	for _, batch := range cut.End(last[reservationsKind].data, last[account.KeysKind].data) {
		kind := uint8(reservationsKind)
		if reservations.HasKeys(batch) {
			kind = account.KeysKind
		}
		if to, held := last[kind]; held && err == nil {
			err = emit(to.segment, batch)
		}
	}
	return err
}
