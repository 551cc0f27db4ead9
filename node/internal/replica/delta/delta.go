// Package delta defines how a collection saves only what has changed, so that a snapshot need not
// rewrite its segments. Package persist/snapshot decides when to write a delta, and when whole
// segments.
package delta

import (
	"context"
	"slices"

	"github.com/openclaw/edge/node/internal/support/bitset"
)

// Collection is the part of a replica.Collection that handles deltas. A set of segments has one bit
// for each. Only the goroutine that saves snapshots calls it.
type Collection interface {
	// Next starts a delta with the changes since the previous call, and estimates its size in
	// bytes. The segments in the set whole have a change that no delta can express. The
	// collection's next call of Changed includes them.
	Next() (size int, whole uint64)
	// Save packs the present delta once for each request, and passes emit the index of the request.
	// It includes the changes since Next, and copies each item only once.
	Save(ctx context.Context, requests []Request, maxBytes int, emit func(request int, batch []byte) error) error
	// NewReader returns a Reader for the values of one writer.
	NewReader() Reader
	// Recent returns the view for the journal. Call it once.
	Recent() Recent
}

// Reader calls load, which passes one stored value to the collection's Load method. Meanwhile, the
// collection ignores the items that the Reader has seen in a newer delta. It returns the value's
// Request.Note, or nil.
type Reader func(v Value, load func() error) (note []byte, err error)

// Value describes a stored base or delta.
type Value struct {
	Sequence uint64
	IsDelta  bool
	Segments uint64 // those to take from a delta
}

// Request describes a delta to pack.
type Request struct {
	Segments uint64
	Note     []byte // for the Reader; a collection whose format has no room for it leaves it out
}

// Recent is the part of a replica.Collection that packs its changes for the journal. It may be used
// while a snapshot is being saved, by one goroutine at a time.
type Recent interface {
	// Next selects the changes since the previous call, and reports whether there are any.
	Next() bool
	// Save packs those and the later ones, for the collection's Load method. With each batch, emit
	// gets the batches of the reservations that have to be stored atomically with it. A batch is
	// valid only during the call, and may be empty.
	Save(maxBytes int, emit func(batch []byte, records [][]byte) error) error
	// Replay calls load, which passes one batch from the journal to the collection's Load method.
	// All calls precede the first one of Next.
	Replay(load func() error) error
}

// Track is one of the writers that follow the changes of a table, each at its own pace.
type Track int

// The writers that follow a table.
const (
	Snapshots Track = iota
	Journal
	tracks
)

// Marks records which items of a table have changed. The zero value is ready. The table's lock
// guards it.
type Marks struct {
	present [tracks][]uint32   // the items of the present delta
	later   [tracks]bitset.Set // those that have changed since it was started
}

// Add records a change.
func (m *Marks) Add(item uint32) {
	for t := range tracks {
		m.later[t].Add(item)
	}
}

// AddTo records a change for only one track.
func (m *Marks) AddTo(t Track, item uint32) { m.later[t].Add(item) }

// Next starts a delta, and returns the number of its items.
func (m *Marks) Next(t Track) int {
	m.present[t] = m.later[t].Drain(nil, 0)
	return len(m.present[t])
}

// Items returns the items of the present delta and those that have changed since, in ascending order.
func (m *Marks) Items(t Track) []uint32 {
	items := m.later[t].Append(slices.Clone(m.present[t]), 0)
	slices.Sort(items)
	return slices.Compact(items)
}

// Sizes estimates the bytes of a delta from the items that were packed last. The zero value is ready.
type Sizes struct{ perItem int }

// typicalItem is the size of a bucket with a short key and two writers, in bytes.
const typicalItem = 64

// Note records the result of packing.
func (s *Sizes) Note(items, bytes int) {
	const enough = 16 // in fewer items, the head of the batch would dominate
	if items >= enough {
		s.perItem = bytes / items
	}
}

// Of estimates the bytes of so many items.
func (s *Sizes) Of(items int) int {
	if s.perItem == 0 {
		return items * typicalItem
	}
	return items * s.perItem
}
