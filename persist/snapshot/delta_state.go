package snapshot

import (
	"context"

	"github.com/openclaw/edge/persist/segment"
)

// DeltaState is a State that can pack only what has changed. It is for use within this module.
//
// A family is a range of at most 64 segments that share their deltas, and is named by its first
// segment. A set of its segments has bit i for the segment first+i.
type DeltaState interface {
	State
	// Families returns the number of segments of each family, by its first segment.
	Families() map[int]int
	// NextDelta starts a delta with the changes since the previous call, and estimates its size in
	// bytes. The segments in the set whole have a change that no delta can express. The next call
	// of Changes reports them as changed.
	NextDelta(family int) (size int, whole uint64)
	// PackWithDeltas is like Pack, and also emits the payloads of deltas[k] under the number ^k. A
	// delta has the items of its segments that have changed since the last but one call of
	// NextDelta. It can be packed more than once.
	PackWithDeltas(ctx context.Context, segments []int, deltas []DeltaRequest, emit func(segment int, payload []byte) error) error
	// JoinChain returns a replacement for Join, for the bases and deltas of one writer.
	JoinChain(family int) ChainJoiner
	// CheckpointFailed reports whether the latest confirmation of Config.Checkpoint has failed. A
	// restart may then still expect as many values as LocalValues reported at an earlier checkpoint.
	CheckpointFailed() bool
}

// DeltaRequest describes a delta to pack. It is for use within this module.
type DeltaRequest struct {
	Family   int
	Segments uint64
	Note     []byte // to be stored in the delta, if the family's format has room for it
}

// ChainJoiner joins a base or a delta. It is called with the newest value first, and lets a delta
// hide the older copies of its items. It takes from a delta only the items of the given segments,
// and returns the delta's DeltaRequest.Note, or nil. It is for use within this module.
type ChainJoiner func(s *segment.Segment, isDelta bool, segments uint64) (note []byte, err error)
