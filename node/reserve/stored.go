package reserve

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/delta"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
)

// Snapshots store each record with its bucket: see store.Records.

func init() {
	private.RecordsOf = func(r any) private.Records {
		return &storedRecords{r: r.(*Reservations), past: map[Part]*storedCopy{}}
	}
}

// unsaved is what the next snapshot needs to know of the table. Reservations.mu guards it.
type unsaved struct {
	marks [2]delta.Marks          // the places of the changed records, by the family of their segment
	used  [store.AllSegments]bool // the segments that have had a record
}

// segmentFor returns the segment of a record. One that names no bucket yet is in the first.
func (r *Reservations) segmentFor(rec *reservation) store.Segment {
	p := &r.places[rec.place]
	if !p.hasSegment && rec.Known() { // it does not move after an edit, or a rewrite of the old segment could drop it
		p.segment = private.Of(r.Takes).Store().SegmentOf(rec.Limit, rec.bucketKey())
		p.hasSegment = true
	}
	return p.segment
}

// resaveWithBucket makes the next snapshot of a record's segment include it. Caller holds mu.
func (r *Reservations) resaveWithBucket(rec *reservation) {
	if r.draft != nil || r.Takes == nil || rec.place == 0 {
		return
	}
	g := r.segmentFor(rec)
	r.unsaved.marks[g.Family()].Add(rec.place)
	r.unsaved.used[g] = true
	private.Of(r.Takes).Store().ResaveRecord(g)
}

// rewriteSegments makes the next snapshot drop the stored records that the table no longer has.
func (r *Reservations) rewriteSegments() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for g, used := range r.unsaved.used {
		if used {
			private.Of(r.Takes).Store().RewriteRecords(store.Segment(g))
		}
	}
}

// storedRecords implements private.Records.
type storedRecords struct {
	r      *Reservations
	newest [store.AllSegments]time.Duration // the store.Origin.Ran of each segment's newest value
	past   map[Part]*storedCopy             // the records whose retention has ended; nil once the restore has
}

// storedCopy is a record on its way to or from a store.
type storedCopy struct {
	*reservations.Reservation
	store.Origin // of the newest value that has it
}

func (s *storedRecords) Next(family int) int {
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	return s.r.unsaved.marks[family].Next()
}

func (s *storedRecords) Copy(family int, in func(store.Segment) bool, isDelta bool) store.RecordCopies {
	r := s.r
	c := &recordCopies{cut: BeginCut(r, 0), of: map[bucketName][]storedCopy{}}
	for some := range slices.Chunk(s.places(family, isDelta), lookedAtOnce) {
		r.mu.Lock()
		for _, at := range some {
			if int(at) >= len(r.places) {
				continue
			}
			if p := r.places[at]; p.isUsed() && p.segment.Family() == family && in(p.segment) {
				rec := r.at(at)
				name := bucketName{rec.Limit, rec.bucketKey()}
				c.of[name] = append(c.of[name], storedCopy{cloneOf(rec), store.Origin{Segment: p.segment}})
			}
		}
		r.mu.Unlock()
	}
	return c
}

// places returns the places of the records that a delta needs, or all places.
func (s *storedRecords) places(family int, isDelta bool) []uint32 {
	s.r.mu.Lock()
	if isDelta {
		defer s.r.mu.Unlock()
		return s.r.unsaved.marks[family].Items()
	}
	all := make([]uint32, len(s.r.places))
	s.r.mu.Unlock()
	for at := range all {
		all[at] = uint32(at)
	}
	return all
}

func cloneOf(rec *reservation) *reservations.Reservation {
	c := &reservations.Reservation{ID: rec.ID}
	c.Join(&rec.Reservation)
	return c
}

// recordCopies implements store.RecordCopies.
type recordCopies struct {
	cut *Cut // only tracks the changes since the copies were made
	of  map[bucketName][]storedCopy
}

func (c *recordCopies) Of(limit, key string, b *crdt.Bucket) (records []*reservations.Reservation) {
	name := bucketName{limit, key}
	for _, one := range c.of[name] {
		records = append(records, one.Reservation)
	}
	delete(c.of, name)
	for rec := range c.cut.changedIn(name, b) { // a restore merges it with the earlier copy
		records = append(records, cloneOf(rec))
	}
	return records
}

func (c *recordCopies) End() map[store.Segment][]*reservations.Reservation {
	c.cut.End()
	rest := map[store.Segment][]*reservations.Reservation{}
	for _, copies := range c.of {
		for _, one := range copies {
			rest[one.Segment] = append(rest[one.Segment], one.Reservation)
		}
	}
	return rest
}

func (s *storedRecords) NoteValue(from store.Origin) {
	s.newest[from.Segment] = max(s.newest[from.Segment], from.Ran)
}

// Load holds back a record whose retention has ended until all stores have been read, because a newer value may show that it is obsolete.
func (s *storedRecords) Load(rec *reservations.Reservation, from store.Origin) {
	c := &storedCopy{rec, from}
	switch other := s.past[rec.ID]; {
	case other != nil:
		other.Join(rec)
		if from.Ran > other.Ran {
			other.Origin = from
		}
	case s.past != nil && s.r.Wall().Unix() > rec.KeptUntil() && !s.isObsolete(c):
		s.past[rec.ID] = c
	default:
		s.join(c)
	}
}

func (s *storedRecords) EndRestore(mayLack func() bool) {
	s.r.restored.Store(&restored{at: s.r.Wall().Unix(), mayLack: mayLack})
	for _, c := range s.past {
		s.join(c)
	}
	s.past = nil
}

func (s *storedRecords) join(c *storedCopy) {
	if !s.isObsolete(c) {
		s.r.join(c.Reservation, s.r.Wall().Unix(), true, func(uint32) {})
	}
}

// isObsolete reports whether a record's segment was stored again, without the record, after the cluster had run until the end of its retention. That
// writer has then applied and forgotten it. The copy comes from a value that nobody updates, such as a former owner's, and would be refunded again.
//
// A record of a strict limit can wait for a leader beyond its retention. The horizon decides on it, unless that was lost with the disks.
func (s *storedRecords) isObsolete(c *storedCopy) bool {
	_, isSettled := c.Used()
	isUnpaid := isSettled && c.Target(0) != c.Net()
	if s.r.endsByHorizon(c.Reservation) && (s.r.horizon.at.Load() != 0 || isUnpaid) {
		return false
	}
	left := max(time.Unix(c.KeptUntil(), 0).Sub(c.Made), reservations.Kept)
	return s.newest[c.Segment]-c.Ran > left
}

// restored describes the restore at this node's start.
type restored struct {
	at      int64 // Unix seconds
	mayLack func() bool
}

// awaitsStores reports whether the estimate of a restored reservation must not expire yet, and then has it reviewed again. KV may show a delta before an
// earlier one, and so a bucket with a refund before the record of that refund.
func (r *Reservations) awaitsStores(rec *reservation) bool {
	start := r.committed().restored.Load()
	_, settled := rec.Used()
	if start == nil || settled || rec.made() > start.at || !start.mayLack() {
		return false
	}
	r.reviewLater(rec)
	return true
}
