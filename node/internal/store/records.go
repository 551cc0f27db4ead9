package store

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/replica/delta"
)

// A bucket holds an estimate, and the record of its reservation says whether to refund it. So a
// snapshot stores each record in the same value as its bucket, and as of the same moment. Whichever
// values a restore then finds, the two agree. A record without a bucket is in the segment that the
// bucket would have.
//
// A batch of records is cut into the keys of empty buckets of the limit recordsName. A key that is
// shorter than crdt.MaxKey ends the batch:
//
//	┌─────────────┬──────────────────────────────────────┐
//	│ segment (1) │ the next piece of the batch (0..254) │
//	└─────────────┴──────────────────────────────────────┘
const (
	recordsName = "!records" // no config file can name a limit so

	pieceBytes    = crdt.MaxKey - 1
	pieceOverhead = 32       // at least what a batch of buckets needs for one piece, in addition to its bytes
	recordsBatch  = 32 << 10 // the most bytes in one batch of records
	typicalRecord = 110      // bytes of a stored record with a short key
)

// Segment is the number of a snapshot segment. The segments of sliding windows follow the others.
type Segment uint8

// AllSegments is the number of segments in both families.
const AllSegments = int(families) * limit.Segments

// Family returns 1 for the segments of sliding windows, and otherwise 0.
func (g Segment) Family() int { return int(g) / limit.Segments }

func (g Segment) bit() uint64 { return 1 << (g % limit.Segments) }

// SegmentOf returns the segment that holds a bucket and its records. The limit need not exist.
func (s *Store) SegmentOf(name, key string) Segment {
	g := Segment(segmentOf(name, key))
	if l := s.InForce().Find(name); l != nil && l.Sliding > 0 {
		g += limit.Segments
	}
	return g
}

// ResaveRecord makes the next snapshot include a segment, because one of its records has changed.
func (s *Store) ResaveRecord(g Segment) {
	var sets segmentSets
	sets[g.Family()] = g.bit()
	s.markUnsaved(sets)
}

// RewriteRecords makes the next snapshot write a segment whole, to remove records from the stores.
func (s *Store) RewriteRecords(g Segment) { s.resaveSegments(g.bit()) }

// Records is the table of reservations, as snapshots use it. Only the goroutine that saves and
// restores them calls it, except for Next and Copy with delta.Journal.
type Records interface {
	// Next starts a delta of a family, and returns how many of its records have changed since the
	// previous call. It passes their buckets to include, without which a reader could get a
	// settlement before the estimate that it refunds.
	Next(t delta.Track, family int, include func(limit, key string)) int
	// Copy copies the records of some segments of a family. With isDelta, it takes only those that
	// have changed since the last but one call of Next.
	Copy(t delta.Track, family int, in func(Segment) bool, isDelta bool) RecordCopies
	// NoteValue is called for each value with items of a segment, before Load.
	NoteValue(from Origin)
	// Load merges a stored record. isNews reports whether the bucket that precedes it in its value
	// had something that this node lacked.
	Load(rec *reservations.Reservation, from Origin, isNews bool)
}

// AttachRecords makes Save and Load include the reservations of the buckets. Save then requires
// Collection.Cut.
func (c *Collection) AttachRecords(records Records) { c.reservations = records }

// Origin describes a stored value with items of a segment.
type Origin struct {
	Segment Segment
	Made    time.Time
	Ran     time.Duration // for how long the cluster had run by then: the reading of the refill clock that only an outage of all nodes stops
}

func (c *Collection) origin(number int, made time.Time, clock crdt.Readings) Origin {
	return Origin{Segment(int(c.family)*limit.Segments + number), made, time.Duration(clock[crdt.Open])}
}

// RecordCopies hands out the records that Records.Copy has copied, each once.
type RecordCopies interface {
	// Of returns the records of a bucket that is being copied, as they are now. The caller holds
	// the lock of Collection.Cut.
	Of(limit, key string, b *crdt.Bucket) []*reservations.Reservation
	// End returns the remaining records. It must be called.
	End() map[Segment][]*reservations.Reservation
}

// packRecords returns records as batches, and how many bytes these need in a batch of buckets.
func packRecords(records []*reservations.Reservation) (batches [][]byte, room int) {
	var p reservations.Packer
	take := func() {
		if batch := p.Take(nil); len(batch) > 0 {
			batches = append(batches, batch)
			room += roomFor(batch)
		}
	}
	for _, rec := range records {
		for !p.Add(rec, recordsBatch) { // an empty batch accepts a record of any size
			take()
		}
	}
	take()
	return batches, room
}

func roomFor(batch []byte) int { return len(batch) + (len(batch)/pieceBytes+2)*pieceOverhead }

// addRecords adds batches of records to the k-th batch of buckets. None of them is divided between
// two values.
func (p *packing) addRecords(k, segment int, batches [][]byte) {
	for _, batch := range batches {
		room := roomFor(batch)
		for isLast := false; !isLast; {
			piece := batch[:min(len(batch), pieceBytes)]
			batch = batch[len(piece):]
			isLast = len(piece) < pieceBytes
			p.add(k, new(carrierOf(recordsName, append([]byte{byte(segment)}, piece...))), room)
			room = 0
		}
	}
}

// carrierOf returns an empty bucket whose key carries other data.
func carrierOf(name string, key []byte) record {
	return record{seriesKey: seriesKey{window: window{name: name}}, key: string(key), Bucket: new(crdt.Bucket)}
}

// loadPiece collects the pieces of a batch of records, and loads the batch with the last one.
func (c *Collection) loadPiece(key []byte, made time.Time, clock crdt.Readings, isNews bool) error {
	if len(key) == 0 || c.reservations == nil {
		return nil
	}
	c.pieces = append(c.pieces, key[1:]...)
	if len(key) == crdt.MaxKey {
		return nil
	}
	batch, number := c.pieces, int(key[0])%limit.Segments
	c.pieces = nil
	if !c.chain.wants(number) {
		return nil
	}
	from := c.origin(number, made, clock)
	c.reservations.NoteValue(from)
	return reservations.Each(batch, func(rec *reservations.Reservation) {
		if c.chain.isNewest(bucketID(xxhash.Sum64(rec.ID[:]))) {
			c.reservations.Load(rec, from, isNews)
		}
	})
}
