package storage

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/persist/snapshot"
)

// state is the node's data as a snapshot.State. It extends replica.Segments with the handover to a
// successor, deltas, consistent packing and the retired segments.
type state struct {
	*replica.Segments
	service  *Service
	families map[int]family // by their first segment
	records  *reserve.StoredRecords
	usage    *usageWriter

	specs       []snapshot.SegmentSpec              // those of Segments, and then the retired ones
	loadRetired map[string]func(batch []byte) error // by the name of the segment

	checkpointFailed bool // see checkpoint
}

// takeoverDelay is how long a segment can go without a snapshot while another node becomes its owner.
const takeoverDelay = 30 * time.Second

func newState(s *Service) *state {
	var lag time.Duration
	if primary := s.stores.Primary; primary != nil && primary.Lag() > 0 {
		lag = s.cfg.Settings.Persist.SnapshotEvery + takeoverDelay + primary.Lag()
	}
	records := s.cfg.Reservations.NewStoredRecords(lag)
	for _, kind := range s.cfg.Data.Kinds {
		if buckets := BucketsOf(kind); buckets != nil {
			buckets.Collection.AttachRecords(records)
			buckets.Cut = recordsLock{s.cfg.Reservations, s.cfg.Data.Unpacking}
		}
	}
	g := &state{
		Segments: replica.NewSegments(s.cfg.Data), service: s, families: familiesOf(s.cfg.Data.Kinds), records: records,
		loadRetired: map[string]func([]byte) error{},
	}
	g.usage = newUsageWriter(s, g.families)
	g.specs = slices.Clone(g.Specs())
	g.addRetired()
	return g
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

// recordsLock is held while buckets are copied with their records. It blocks all changes of
// records, and waits until the buckets and records of a peer's payload have both been joined.
type recordsLock struct {
	records   *reserve.Reservations
	unpacking *sync.RWMutex
}

func (l recordsLock) Lock() {
	l.unpacking.Lock()
	l.records.Lock()
}

func (l recordsLock) Unlock() {
	l.records.Unlock()
	l.unpacking.Unlock()
}

// Copied does nothing. Only a backup keeps records apart from their buckets.
func (recordsLock) Copied(string, string, *crdt.Bucket) {}
