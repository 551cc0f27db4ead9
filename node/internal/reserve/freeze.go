package reserve

import (
	"encoding/binary"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/store"
)

// Most records are finished, and are only kept until their retention ends. To save memory, those
// are frozen: they keep their index in Reservations.places, but their fields move into one compact
// string for the whole call (freeze_encoding.go).
//
// The methods find, attempts and partsOf thaw (decode) the records that they return, and the next
// tick freezes those again. So a *reservation is valid only until mu is released. Code that only
// reads uses Reservations.at or Reservations.peek, which do not thaw.

// place is an element of Reservations.places, whose index is the record's item number in gossip. It
// holds a full record, a frozen one, or nothing.
type place struct {
	rec     *reservation
	call    uint32 // for a frozen record, the number of its string in Reservations.frozen; otherwise 0
	stored  uint8  // one more than the segment; 0 until Reservations.segmentFor has chosen it
	keyed   bool   // see reservations.Reservation.Tagged
	dirty   bool   // the record has a change that gossip has yet to send
	charged bool   // the unsent change has charged the bucket, so the bucket must be sent first
}

// segment returns the snapshot segment of the record. One that names no bucket yet is in the first.
func (p place) segment() store.Segment { return store.Segment(max(p.stored, 1) - 1) }

func (p place) isUsed() bool { return p.rec != nil || p.call != 0 }

// scratch is the reusable memory into which Reservations.at decodes a frozen record.
type scratch struct {
	reservation
	room [8]crdt.Slot
}

func (s *scratch) empty() *reservation {
	s.reservation = reservation{}
	s.MoveInto(s.room[:])
	return &s.reservation
}

// isFinished reports whether a record is settled, and the resulting charge or refund has been
// applied to its bucket.
func (rec *reservation) isFinished() bool {
	_, settled := rec.Used()
	return settled && rec.isFinal()
}

// freeze compacts a record if nothing is left to do for it, and reports whether it did. Caller
// holds mu, and has called restate to update the record's state.
func (r *Reservations) freeze(rec *reservation) bool {
	if rec.queued || !rec.isFinished() {
		return false
	}
	p := &r.places[rec.place]
	p.rec, p.call = nil, r.frozen.add(rec)
	r.detach(rec)
	return true
}

// maxSpare is the maximum number of records that retire keeps for reuse.
const maxSpare = 256

// retire freezes a finished record at once, while it is in the CPU's cache, instead of at the next
// tick. It keeps the record's memory for newRecord. If a queue still points to that memory, the
// record that reuses it is checked once more for a pending charge or refund, which is harmless.
// Caller holds mu, and must not use rec again.
func (r *Reservations) retire(rec *reservation, now int64) {
	if rec.place == 0 || !rec.Known() || !rec.isFinished() || rec.Split != nil {
		return
	}
	r.restate(rec, now)
	r.skipReview(rec)
	rec.queued = false
	if r.freeze(rec) && len(r.spare) < maxSpare {
		*rec = reservation{}
		r.spare = append(r.spare, rec)
	}
}

// skipReview takes a record that needs no charge or refund off the queue again, if it is the last
// one there. Caller holds mu.
func (r *Reservations) skipReview(rec *reservation) {
	if last := len(r.queue) - 1; last >= 0 && r.queue[last] == rec {
		rec.queued = false
		r.queue[last] = nil
		r.queue = r.queue[:last]
	}
}

// newRecord returns memory for a record, which the caller overwrites. Caller holds mu.
func (r *Reservations) newRecord() (rec *reservation) {
	last := len(r.spare) - 1
	if last < 0 {
		return new(reservation)
	}
	rec = r.spare[last]
	r.spare[last] = nil
	r.spare = r.spare[:last]
	return rec
}

// thaw returns the full record at an index of r.places, which must be in use. If the record is
// frozen (compacted), it is decoded and stored as a full record again. Caller holds mu.
func (r *Reservations) thaw(at uint32) *reservation {
	p := &r.places[at]
	if p.rec != nil {
		return p.rec
	}
	rec := new(reservation)
	r.frozen.take(p.call, at, rec)
	rec.Key = strings.Clone(rec.Key)
	p.rec, p.call = rec, 0
	r.attach(rec)
	r.enqueue(rec)
	return rec
}

// The method at returns the record at an index of r.places, or nil. A frozen (compacted) record is
// decoded into scratch memory and stays frozen. So the result must not be changed, and is valid
// only until the next call of r.at or r.peek. Caller holds mu.
func (r *Reservations) at(at uint32) *reservation {
	if int(at) >= len(r.places) {
		return nil
	}
	p := r.places[at]
	if p.call == 0 {
		return p.rec
	}
	rec := r.scratch.empty()
	r.frozen.read(p.call, at, rec)
	return rec
}

// prefixOf returns the first 8 bytes of an ID as a key for Reservations.byHash. Maps are faster
// with keys of this size.
func prefixOf(id *reservations.ID) uint64 { return binary.LittleEndian.Uint64(id[:]) }

// active returns the record with an ID, or nil if this table lacks it or has it only in frozen
// (compacted) form. Caller holds mu.
func (r *Reservations) active(id reservations.ID) *reservation {
	rec := r.byHash[prefixOf(&id)]
	for rec != nil && rec.ID != id {
		rec = rec.attempt
	}
	return rec
}

// placeOf returns the index of a record in r.places, or 0. Caller holds mu.
func (r *Reservations) placeOf(id reservations.ID) uint32 {
	r.load(id)
	if rec := r.active(id); rec != nil {
		return rec.place
	}
	for _, at := range r.frozen.attempts(hash(id[:])) {
		if r.at(at).ID == id {
			return at
		}
	}
	return 0
}

// peek is like Reservations.at, but looks the record up by its ID.
func (r *Reservations) peek(id reservations.ID) *reservation { return r.at(r.placeOf(id)) }

// find returns the record with an ID, or nil. It thaws a frozen record, so the caller may change
// it. Caller holds mu.
func (r *Reservations) find(id reservations.ID) *reservation {
	if at := r.placeOf(id); at != 0 {
		return r.thaw(at)
	}
	return nil
}

// attempts returns all attempts of a request: the records whose IDs start with the same hash as id.
// It thaws them. Caller holds mu.
func (r *Reservations) attempts(id reservations.ID) []*reservation {
	for _, at := range r.frozen.attempts(hash(id[:])) {
		r.thaw(at)
	}
	return r.activeAttempts(id)
}

// activeAttempts is like attempts, but leaves out frozen records.
func (r *Reservations) activeAttempts(id reservations.ID) (all []*reservation) {
	r.load(id)
	for rec := r.byHash[prefixOf(&id)]; rec != nil; rec = rec.attempt {
		if hash(rec.ID[:]) == hash(id[:]) {
			all = append(all, rec)
		}
	}
	return all
}

// partsOf returns the first of the records that make up one reservation, or nil. The others are
// linked through reservation.sibling. It thaws any that are frozen. Caller holds mu.
func (r *Reservations) partsOf(f family) *reservation {
	r.loadFamily(f)
	for _, at := range r.frozen.partsOf(f) {
		r.thaw(at)
	}
	return r.families[f]
}

// attach adds a full record to the indexes.
func (r *Reservations) attach(rec *reservation) {
	h := prefixOf(&rec.ID)
	rec.attempt, r.byHash[h] = r.byHash[h], rec
	if rec.inFamilies() {
		rec.sibling, r.families[rec.family] = r.families[rec.family], rec
	}
}

// detach removes a full record from the indexes. It sets rec.place to 0, so that the queues that
// still point to the record skip it.
func (r *Reservations) detach(rec *reservation) {
	h := prefixOf(&rec.ID)
	first := r.byHash[h]
	at := &first
	for *at != rec {
		at = &(*at).attempt
	}
	*at = rec.attempt
	if first == nil {
		delete(r.byHash, h)
	} else {
		r.byHash[h] = first
	}
	delete(r.unapplied, rec)
	if rec.linked {
		r.unlink(rec)
	}
	r.shares.forget(rec)
	rec.place = 0
}
