package legacy

import (
	"bytes"
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

// The released formats are sequences of varints and byte strings. Readers ignore what follows the
// last field.
//
//	term    number, writer, node                   epoch     term, changes
//	saved   term, epoch, [voter…]                  unmerged  epoch, [voter…], [origin…]
//	more    flags, id, [origin…], [unmerged…]      store     term, buckets, reservations
//	file    format 1, saved, more, stamp           mark      writer, synced, [origin…]
//	status  id, writer, saved, serial, synced, flags, clock, floor, more
//
// Nodes before gossip version 4 neither write nor read the section "more". Nodes before version 7
// drop the stamp when they write the file.
const (
	fileFormat = 1
	stamp      = "log"
)

// status is the message that nodes exchange in the election protocol of older releases.
type status struct {
	id, writer uint64 // identify the sender
	saved
	serial uint64       // orders the statuses of one run
	synced epoch        // when the sender last had all of a coordinator's state; zero if it may have lost some since
	clock  crdt.Instant // the refill clock of strict limits
	floor  uint64       // the sender has finished all its batches with lower IDs

	serving bool // the sender is the coordinator of the term, and has finished its takeover
	working bool // the sender is the coordinator of the term, and reaches enough voters to decide or to take over
	relays  bool // the sender reaches a working coordinator
	fit     bool // the sender could take over as the coordinator
	leaving bool
	failing bool // the sender's disk is full or hung
}

// mark is a note in the journal, which states that one run of a node had synced every decision that
// it confirmed.
type mark struct {
	writer  uint64
	synced  epoch
	origins []uint64
}

func appendTerm(w codec.Writer, t term) codec.Writer { return w.Uint(t.number, t.writer, t.node) }

func readTerm(r *codec.Reader) term { return term{r.UpTo(math.MaxInt64), r.Uint(), r.Uint()} }

func appendEpoch(w codec.Writer, e epoch) codec.Writer { return appendTerm(w, e.term).Uint(e.changes) }

func readEpoch(r *codec.Reader) epoch { return epoch{readTerm(r), r.Uint()} }

func appendList(w codec.Writer, ids []uint64) codec.Writer {
	return w.Uint(uint64(len(ids))).Uint(ids...)
}

func readVoters(r *codec.Reader) (ids []uint64) {
	for i := range r.Count() {
		id := r.Uint()
		if i > 0 && ids[i-1] >= id {
			r.Fail()
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// readOrigins reads a list of origins. It fails unless the list is empty exactly when e is the zero
// epoch.
func readOrigins(r *codec.Reader, e epoch) (origins []uint64) {
	for range r.UpTo(maxOrigins) {
		origins = append(origins, r.Uint())
	}
	if (len(origins) == 0) != (e == epoch{}) {
		r.Fail()
	}
	return origins
}

func appendSaved(w codec.Writer, s *saved) codec.Writer {
	w = appendTerm(w, s.term)
	w = appendEpoch(w, s.epoch)
	return appendList(w, s.voters)
}

func readSaved(r *codec.Reader) saved {
	return saved{term: readTerm(r), history: history{epoch: readEpoch(r), voters: readVoters(r)}}
}

func appendMore(w codec.Writer, s *saved) codec.Writer {
	w = w.Flags(&s.used, &s.established, &s.enrolled).Uint(s.stoppedAs)
	w = appendList(w, s.origins).Uint(uint64(len(s.unmerged)))
	for _, h := range s.unmerged {
		w = appendEpoch(w, h.epoch)
		w = appendList(w, h.voters)
		w = appendList(w, h.origins)
	}
	return w
}

func readMore(r *codec.Reader, s *saved) {
	if len(r.Rest()) == 0 {
		s.established, s.enrolled = true, true
		if s.exists() {
			s.origins, s.used = []uint64{unnamed}, true
		}
		return
	}
	r.Flags(&s.used, &s.established, &s.enrolled)
	s.stoppedAs = r.Uint()
	s.origins = readOrigins(r, s.epoch)
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		h := history{epoch: readEpoch(r), voters: readVoters(r), used: true}
		h.origins = readOrigins(r, h.epoch)
		if !h.exists() {
			r.Fail()
		}
		s.unmerged = append(s.unmerged, h)
	}
}

func encodeFile(s *saved, stamped bool) []byte {
	w := appendSaved(codec.Writer{fileFormat}, s)
	w = appendMore(w, s)
	if stamped {
		w = append(w, stamp...)
	}
	return w
}

func decodeFile(b []byte) (s saved, stamped bool, err error) {
	r := codec.NewReader(b)
	format := r.Uint()
	s = readSaved(r)
	readMore(r, &s)
	if format != fileFormat || r.Err() != nil {
		return saved{}, false, codec.ErrMalformed
	}
	return s, bytes.HasPrefix(r.Rest(), []byte(stamp)), nil
}

func decodeMark(b []byte) (mark, error) {
	r := codec.NewReader(b)
	m := mark{writer: r.Uint(), synced: readEpoch(r)}
	m.origins = readOrigins(r, m.synced)
	return m, r.Err()
}

func (s *status) flags() []*bool {
	return []*bool{&s.serving, &s.working, &s.relays, &s.fit, &s.leaving, &s.failing}
}

func (s *status) encode() []byte {
	w := codec.Writer{}.Uint(s.id, s.writer)
	w = appendSaved(w, &s.saved).Uint(s.serial)
	w = appendEpoch(w, s.synced).Flags(s.flags()...).Uint(uint64(s.clock), s.floor)
	return appendMore(w, &s.saved)
}

func decodeStatus(b []byte) (status, error) {
	r := codec.NewReader(b)
	s := status{id: r.Uint(), writer: r.Uint(), saved: readSaved(r), serial: r.Uint(), synced: readEpoch(r)}
	r.Flags(s.flags()...)
	s.clock = crdt.Instant(r.UpTo(1 << 61))
	s.floor = r.Uint()
	readMore(r, &s.saved)
	return s, r.Err()
}

func decodeStore(b []byte) (buckets, reservations []byte, err error) {
	r := codec.NewReader(b)
	readTerm(r)
	buckets, reservations = r.Bytes(), r.Bytes()
	return buckets, reservations, r.Err()
}
