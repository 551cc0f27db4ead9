package storage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
	"github.com/openclaw/edge/node/replica"
	"github.com/openclaw/edge/node/reserve"
	"github.com/openclaw/edge/persist/segment"
)

// state is the node's data as a snapshot.State. It extends replica.Segments with the handover to a
// successor, and with consistent packing.
type state struct {
	*replica.Segments
	service  *Service
	kindOf   []uint8        // by segment
	families map[int]family // by their first segment
	records  private.Records

	checkpointFailed bool // see checkpoint
}

// takeoverDelay is how long a segment can go without a snapshot while another node becomes its owner.
const takeoverDelay = 30 * time.Second

func newState(s *Service) *state {
	var kindOf []uint8
	var lag time.Duration
	if primary := s.stores.Primary; primary != nil && primary.Lag() > 0 {
		lag = s.cfg.Settings.Persist.SnapshotEvery + takeoverDelay + primary.Lag()
	}
	records := private.RecordsOf(s.cfg.Reservations, lag)
	for _, kind := range s.cfg.Data.Kinds {
		if buckets := BucketsOf(kind); buckets != nil {
			store.AttachRecords(private.CollectionOf(buckets), records)
		}
		kindOf = append(kindOf, slices.Repeat([]uint8{kind.ID}, kind.Segments)...)
	}
	return &state{Segments: replica.NewSegments(s.cfg.Data), service: s, kindOf: kindOf, families: familiesOf(s.cfg.Data.Kinds), records: records}
}

// Owns reports whether this node must save a snapshot segment. It returns false for all segments
// while the voter that has promised to save this node's changes, its successor, is still a member.
// With gossip.voters, a node that stops may stay a member. It still saves all segments, like one
// that leaves, because their owners may be stopping too.
func (s *state) Owns(segment int) bool {
	if s.Refill.Voters.Load() > 0 && s.Refill.Stopping() {
		return true
	}
	_, handedOver := peerapi.MemberByWriter(s.View(), s.service.successor.Load())
	return !handedOver && s.Segments.Owns(segment)
}

// Pack is like Segments.Pack, but uses a reserve.Cut to keep buckets and reservation records
// consistent while requests change them. In the segments for older releases, records that change
// during packing are added to the last batch of their kind, because a separate batch would cost
// another write.
func (s *state) Pack(ctx context.Context, which []int, emit func(segment int, batch []byte) error) error {
	return s.packCut(ctx, which, emit, func() error { return nil })
}

// cutBetweenPayloads is a Cut whose lock also waits until the buckets and records of a peer's
// payload have both been joined.
type cutBetweenPayloads struct {
	*reserve.Cut
	unpacking *sync.RWMutex
}

func (c cutBetweenPayloads) Lock() {
	c.unpacking.Lock()
	c.Cut.Lock()
}

func (c cutBetweenPayloads) Unlock() {
	c.Cut.Unlock()
	c.unpacking.Unlock()
}

// packCut is Pack. It calls more after the segments, to pack further buckets within the same Cut.
func (s *state) packCut(ctx context.Context, which []int, emit func(segment int, batch []byte) error, more func() error) error {
	s.Together.Hold(true)
	defer s.Together.Hold(false)
	cut := reserve.BeginCut(s.service.cfg.Reservations, segment.MaxPayload)
	defer cut.End()
	for _, kind := range s.Kinds {
		if buckets := BucketsOf(kind); buckets != nil {
			buckets.Cut = cutBetweenPayloads{cut, s.Unpacking}
		}
	}
	type heldBatch struct {
		segment int
		data    []byte
	}
	last := map[uint8]heldBatch{}
	err := s.Segments.Pack(ctx, which, func(segment int, batch []byte) error {
		kind := s.kindOf[segment]
		if !IsRecorded(kind) {
			return emit(segment, batch)
		}
		before, held := last[kind]
		last[kind] = heldBatch{segment, slices.Clone(batch)}
		if held {
			return emit(before.segment, before.data)
		}
		return nil
	})
	if err == nil {
		err = more()
	}
	for _, batch := range cut.End(last[account.ReservationsKind].data, last[account.KeysKind].data) {
		kind := uint8(account.ReservationsKind)
		if reservations.HasKeys(batch) {
			kind = account.KeysKind
		}
		if to, held := last[kind]; held && err == nil {
			err = emit(to.segment, batch)
		}
	}
	return err
}
