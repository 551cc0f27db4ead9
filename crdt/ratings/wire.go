package ratings

import (
	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// A batch of ratings:
//
//	┌────────┬──────┬─ writers ─┬─ entries, to the end ──────────────────┐
//	│ format │ base │ array of  │ array of 2 + 4·slots + 3·votes:        │
//	│ uint 2 │ ms   │ uint64    │  subject  slots  …slots…  …votes…      │
//	└────────┴──────┴───────────┴────────────────────────────────────────┘
//	slot: writer#  serial  up  down
//	vote: rater  ms−base  count·4 + value + 1        (ascending by rater)
//
// base is the time of the batch's first vote in milliseconds, or 0 if there are no votes. A rating
// with many votes is divided into several entries.
const format = 2

const (
	maxVotes = 256 // most votes in one entry
	// MaxSubject is the longest subject of a rating, in bytes.
	MaxSubject = 255
)

// Packer builds batches of ratings. The zero value is ready.
type Packer struct {
	batch wire.Packer[string, crdt.Writer]
	base  uint64
	votes int
}

// Add appends a rating to the batch. If the batch would exceed max bytes, Add leaves it unchanged
// and returns false. The first rating of a batch is always accepted.
func (p *Packer) Add(subject string, r *Rating, max int) bool {
	if len(r.votes) == 0 && len(r.Slots()) == 0 {
		return true
	}
	base, votes := p.base, p.votes
	if !p.batch.Add(max-headSize, func(b []byte) []byte { return p.appendEntries(b, subject, r) }) {
		p.base, p.votes = base, votes
		return false
	}
	return true
}

const headSize = 1 + 9 + 5 // largest size of a batch's head in bytes, not counting the writers

func (p *Packer) appendEntries(b []byte, subject string, r *Rating) []byte {
	votes, slots := r.votes, r.Slots()
	for len(votes) > 0 || len(slots) > 0 {
		n := min(maxVotes, len(votes))
		b = wire.AppendArray(b, 2+4*len(slots)+3*n)
		b = wire.AppendString(b, subject)
		b = wire.AppendUint(b, uint64(len(slots)))
		for _, s := range slots {
			b = wire.AppendUint(b, p.batch.Writers.Number(s.Writer))
			b = wire.AppendUint(b, uint64(s.Serial))
			b = wire.AppendUint(b, uint64(s.P))
			b = wire.AppendUint(b, uint64(s.N))
		}
		for _, v := range votes[:n] {
			ms := uint64(v.Stamp() >> crdt.StampBits)
			if p.votes == 0 {
				p.base = ms
			}
			p.votes++
			b = wire.AppendUint(b, v.Rater)
			b = wire.AppendInt(b, int64(ms-p.base))
			b = wire.AppendUint(b, v.word&(1<<(crdt.StampBits+voteBits)-1))
		}
		votes, slots = votes[n:], nil
	}
	return b
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *Packer) Take(dst []byte) []byte {
	dst = p.batch.Take(dst, func(e *msgpack.Encoder) {
		e.EncodeUint(format)
		e.EncodeUint(p.base)
		p.batch.EncodeWriters(e)
	})
	p.base, p.votes = 0, 0
	return dst
}

// Entry is a rating of a batch, or a part of one.
type Entry struct {
	Subject []byte
	Rating  Rating
}

// Each calls the callback for every entry of a batch, and stops at the first invalid entry. The
// Entry is reused, so the callback must not retain it.
func Each(batch []byte, each func(*Entry)) error {
	var r reader
	r.Open(batch, format)
	r.base = r.Uint(crdt.MaxMillis)
	r.LoadWriters()
	for r.More() {
		r.next()
		if r.Err() == nil {
			each(&r.entry)
		}
	}
	if r.votes == 0 && r.base != 0 {
		r.Fail("base without a vote")
	}
	return r.BatchErr("ratings")
}

type reader struct {
	wire.Unpacker[string, crdt.Writer]
	base  uint64
	votes int // number of votes read so far
	entry Entry
}

func (r *reader) next() {
	n := r.Array(2 + 4*maxSlots + 3*maxVotes)
	r.entry.Subject = r.String(1, MaxSubject)
	slots := int(r.Uint(maxSlots))
	votes := n - 2 - 4*slots
	validLength := n > 2 && votes >= 0 && votes%3 == 0 && votes <= 3*maxVotes
	if r.Err() == nil && !validLength {
		r.Fail("wrong entry length")
	}
	r.entry.Rating = Rating{votes: r.entry.Rating.votes[:0]}
	for ; slots > 0 && r.Err() == nil; slots-- {
		id := crdt.SlotID{Writer: r.Writer(), Serial: uint32(r.Uint(1<<32 - 1))}
		if _, twice := r.entry.Rating.counter().Slot(id); twice {
			r.Fail("duplicate slot")
		}
		r.entry.Rating.anonymous.Raise(id, int64(r.Uint(maxAnonymous)), int64(r.Uint(maxAnonymous)))
	}
	for ; votes > 0 && r.Err() == nil; votes -= 3 {
		r.vote()
	}
}

func (r *reader) vote() {
	to := &r.entry.Rating
	v := Vote{Rater: r.Uint(1<<64 - 1)}
	ahead := r.Int(crdt.MaxMillis)
	low := r.Uint(1<<(crdt.StampBits+voteBits) - 1)
	ms := int64(r.base) + ahead
	switch {
	case len(to.votes) > 0 && to.votes[len(to.votes)-1].Rater >= v.Rater:
		r.Fail("raters out of order")
	case r.votes == 0 && ahead != 0:
		r.Fail("base belongs to a different vote")
	case ms < 0 || ms > crdt.MaxMillis || low&voteMask == voteMask:
		r.Fail("invalid vote")
	}
	r.votes++
	v.word = uint64(ms)<<(crdt.StampBits+voteBits) | low
	to.votes = append(to.votes, v)
	to.count(v, 1)
}
