package reserve

import (
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/node/internal/store"
)

// Snapshots store each record with its bucket: see store.Records.

// unsaved is what the next snapshot needs to know of the table. Reservations.mu guards it.
type unsaved struct {
	marks [2]delta.Marks          // the places of the changed records, by the family of their segment
	used  [store.AllSegments]bool // the segments that have had a record

	// A store that lags can show a delta before an earlier one, and so a refunded bucket beside a
	// record from before the refund. So a delta repeats those records of its buckets that have
	// replaced a stored copy within the lag.
	replaced map[uint32]int64 // by place, the Refill.Local of the change; nil if no store lags
	copiedAt int64            // Unix seconds; a record that was made later has no stored copy yet
}

// segmentFor returns the segment of a record. It does not move after an edit, or a rewrite of the
// old segment could drop it.
func (r *Reservations) segmentFor(rec *reservation) store.Segment {
	p := &r.places[rec.place]
	if p.stored == 0 && rec.Known() {
		p.stored = 1 + uint8(r.Takes.Store().SegmentOf(rec.Limit, rec.bucketKey()))
	}
	return p.segment()
}

// resave makes the next snapshot of a record's segment include it, and tells the open cuts of its
// change. Caller holds mu.
func (r *Reservations) resave(rec *reservation) {
	for _, c := range r.cuts {
		c.note(&rec.Reservation)
	}
	if r.draft != nil || r.Takes == nil || rec.place == 0 {
		return
	}
	g := r.segmentFor(rec)
	r.unsaved.marks[g.Family()].Add(rec.place)
	r.unsaved.used[g] = true
	if r.unsaved.replaced != nil && rec.made() <= r.unsaved.copiedAt {
		r.unsaved.replaced[rec.place] = r.local()
	}
	r.Takes.Store().ResaveRecord(g)
}

// rewriteSegments makes the next snapshot drop the stored records that the table no longer has.
func (r *Reservations) rewriteSegments() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for g, used := range r.unsaved.used {
		if used {
			r.Takes.Store().RewriteRecords(store.Segment(g))
		}
	}
}

// StoredRecords is the reservations that snapshots store with their buckets. It implements store.Records.
type StoredRecords struct {
	r      *Reservations
	lag    time.Duration
	newest [store.AllSegments]time.Duration // the store.Origin.Ran of each segment's newest value
	past   map[Part]*storedCopy             // the records whose retention has ended; nil once the restore has
}

// NewStoredRecords returns a view of the records for the snapshots of one run. lag is the longest
// time from the change of a record until a store shows it to every reader, or 0 for stores that
// show their values in the order of the writes.
func (r *Reservations) NewStoredRecords(lag time.Duration) *StoredRecords {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lag > 0 {
		r.unsaved.replaced, r.unsaved.copiedAt = map[uint32]int64{}, r.Wall().Unix()
	}
	return &StoredRecords{r: r, lag: lag, past: map[Part]*storedCopy{}}
}

// storedCopy is a record on its way to or from a store.
type storedCopy struct {
	*reservations.Reservation
	store.Origin      // of the newest value that has it
	isRepeated   bool // it is saved only if its bucket is
}

func (s *StoredRecords) Next(t delta.Track, family int, include func(limit, key string)) int {
	r := s.r
	r.mu.Lock()
	if t == delta.Snapshots {
		oldest := r.local() - int64(s.lag)
		maps.DeleteFunc(r.unsaved.replaced, func(_ uint32, changed int64) bool { return changed < oldest })
	}
	count := r.unsaved.marks[family].Next(t)
	changed := r.unsaved.marks[family].Items(t)
	r.mu.Unlock()
	r.visitPlaces(changed, func(at uint32) {
		rec := r.at(at)
		include(rec.Limit, rec.bucketKey())
	})
	return count
}

// visitPlaces calls visit for those of some places that have a record. It holds mu for a stretch of
// them at a time.
func (r *Reservations) visitPlaces(places []uint32, visit func(at uint32)) {
	for some := range slices.Chunk(places, lookedAtOnce) {
		r.mu.Lock()
		for _, at := range some {
			if int(at) < len(r.places) && r.places[at].isUsed() {
				visit(at)
			}
		}
		r.mu.Unlock()
	}
}

func (s *StoredRecords) Copy(t delta.Track, family int, in func(store.Segment) bool, isDelta bool) store.RecordCopies {
	c := &recordCopies{track: t, cut: s.r.BeginCut(0), of: map[bucketName][]storedCopy{}}
	isWanted := func(g store.Segment) bool { return g.Family() == family && in(g) }
	places, repeated := s.places(t, family, isDelta)
	c.add(places, isWanted, false)
	c.add(repeated, isWanted, true)
	return c
}

// places returns the places of the records that a delta needs and of those that it may repeat, or
// all places.
func (s *StoredRecords) places(t delta.Track, family int, isDelta bool) (places, repeated []uint32) {
	s.r.mu.Lock()
	count := len(s.r.places)
	if isDelta {
		places = s.r.unsaved.marks[family].Items(t)
	}
	if isDelta && t == delta.Snapshots {
		repeated = slices.Collect(maps.Keys(s.r.unsaved.replaced))
	}
	s.r.mu.Unlock()
	if isDelta {
		return places, slices.DeleteFunc(repeated, func(at uint32) bool {
			_, isNeeded := slices.BinarySearch(places, at)
			return isNeeded
		})
	}
	places = make([]uint32, count)
	for at := range places {
		places[at] = uint32(at)
	}
	return places, nil
}

func cloneOf(rec *reservation) *reservations.Reservation {
	c := &reservations.Reservation{ID: rec.ID}
	c.Join(&rec.Reservation)
	return c
}

// recordCopies implements store.RecordCopies.
type recordCopies struct {
	track delta.Track
	cut   *Cut // only tracks the changes since the copies were made
	of    map[bucketName][]storedCopy
}

// add copies the records at some places, if they are in a wanted segment.
func (c *recordCopies) add(places []uint32, isWanted func(store.Segment) bool, isRepeated bool) {
	r := c.cut.r
	r.visitPlaces(places, func(at uint32) {
		if g := r.places[at].segment(); isWanted(g) {
			rec := r.at(at)
			name := bucketName{rec.Limit, rec.bucketKey()}
			c.of[name] = append(c.of[name], storedCopy{cloneOf(rec), store.Origin{Segment: g}, isRepeated})
		}
	})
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
	if c.track == delta.Snapshots {
		r := c.cut.r
		r.mu.Lock()
		r.unsaved.copiedAt = r.Wall().Unix()
		r.mu.Unlock()
	}
	rest := map[store.Segment][]*reservations.Reservation{}
	for _, copies := range c.of {
		for _, one := range copies {
			if !one.isRepeated {
				rest[one.Segment] = append(rest[one.Segment], one.Reservation)
			}
		}
	}
	return rest
}

func (s *StoredRecords) NoteValue(from store.Origin) {
	s.newest[from.Segment] = max(s.newest[from.Segment], from.Ran)
}

// Load holds back a record whose retention has ended until all stores have been read, because a
// newer value may show that it is obsolete.
func (s *StoredRecords) Load(rec *reservations.Reservation, from store.Origin, isNews bool) {
	c := &storedCopy{Reservation: rec, Origin: from}
	switch other := s.past[rec.ID]; {
	case other != nil:
		other.Join(rec)
		if from.Ran > other.Ran {
			other.Origin = from
		}
	case s.past != nil && s.r.Wall().Unix() > rec.KeptUntil() && !s.isObsolete(c):
		s.past[rec.ID] = c
	case s.past == nil && !isNews && !s.r.endsByHorizon(rec) && s.isForgotten(rec):
		// A running node that has the bucket has had the record too, and has seen it end. The copy
		// is a former owner's, and would be refunded again.
	default:
		s.join(c)
	}
}

func (s *StoredRecords) Replay(batch []byte, made time.Time, clock crdt.Readings) error {
	buckets := s.r.Takes.Store()
	return reservations.Each(batch, func(rec *reservations.Reservation) {
		g := buckets.SegmentOf(rec.Limit, (&reservation{Reservation: *rec}).bucketKey())
		s.Load(rec, store.Origin{Segment: g, Made: made, Ran: time.Duration(clock[crdt.Open])}, true)
	})
}

// isForgotten reports whether a record's retention has ended, and this node does not have it.
func (s *StoredRecords) isForgotten(rec *reservations.Reservation) bool {
	r := s.r
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Wall().Unix() > rec.KeptUntil() && r.placeOf(rec.ID) == 0 && r.aside[rec.ID] == nil
}

func (s *StoredRecords) EndRestore() {
	for _, c := range s.past {
		s.join(c)
	}
	s.past = nil
}

func (s *StoredRecords) join(c *storedCopy) {
	if !s.isObsolete(c) {
		s.r.join(c.Reservation, s.r.Wall().Unix(), true, func(uint32) {})
	}
}

// isObsolete reports whether a record's segment was stored again, without the record, after the
// cluster had run until the end of its retention. That writer has then applied and forgotten it.
// The copy comes from a value that nobody updates, such as a former owner's, and would be refunded
// again.
//
// A record of a strict limit can wait for a leader beyond its retention. The horizon decides on it,
// unless that was lost with the disks.
func (s *StoredRecords) isObsolete(c *storedCopy) bool {
	_, isSettled := c.Used()
	isUnpaid := isSettled && c.Target(0) != c.Net()
	if s.r.endsByHorizon(c.Reservation) && (s.r.horizon.at.Load() != 0 || isUnpaid) {
		return false
	}
	left := max(time.Unix(c.KeptUntil(), 0).Sub(c.Made), reservations.Kept)
	return s.newest[c.Segment]-c.Ran > left
}
