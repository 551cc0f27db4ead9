package store

import (
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
)

// note describes why and until when a bucket is set aside, and what its former limit was like. A
// field is zero if it is unknown.
type note struct {
	since    int64 // the time of the edit, in Unix milliseconds; 0: FinishStart has yet to write the note
	until    int64 // when that limit would have forgotten the bucket, in Unix milliseconds
	capacity int64 // a token bucket's former capacity plus 1, to tell which part of its usage was a debt
	keyNames int64 // see hashOfKeyNames

	policy    crdt.Policy  // selects the refill clock that the bucket's times refer to
	was       *Limit       // the former limit; not stored
	stoppedAt crdt.Instant // the refill clock when a starting node loaded the bucket; not stored
}

// ended is the value of note.since and note.until for a bucket that became inactive because its
// window ended, and not because of an edit.
const ended = 1

// record is an inactive bucket with its series, key and note. The bucket is in the table, or is a
// copy from a store or a peer.
type record struct {
	seriesKey
	key string
	*crdt.Bucket
	note
}

// describe fills in r.note for a bucket that is being set aside now. The parameter was is its
// former limit, or nil. A token bucket is first refilled up to the given clock value.
func (s *Store) describe(r *record, was *Limit, at crdt.Instant) {
	now := s.now()
	r.since = now.UnixMilli()
	if was == nil {
		return
	}
	r.was = was
	r.policy = was.Policy
	r.keyNames = hashOfKeyNames(was.Keys...)
	if r.isQuota() {
		r.until = max(r.until, keptUntil(was))
		return
	}
	own := was.For(r.key)
	r.Advance(&own.Definition, at)
	if isLocks(was) {
		_, remembered := r.Steps(was.Reading())
		r.until = now.Add(max(remembered, r.LockedFor(&was.Definition, was.Reading()))).UnixMilli()
	} else {
		untilFull := max(own.Sliding, own.Rate.Time(r.Used()))
		r.capacity, r.until = int64(own.Capacity)+1, now.Add(min(asideFor, untilFull)+time.Minute).UnixMilli()
	}
}

// rename updates the key names in a note to those of l, which now uses the note's buckets. The
// names decide whose erasure covers the buckets.
func (n *note) rename(l *Limit) {
	if names := hashOfKeyNames(l.Keys...); n.keyNames != names {
		n.keyNames, n.was = names, l
	}
}

// isLocks reports whether a limit holds the lockouts of another one.
func isLocks(l *Limit) bool { return l.Window == crdt.NoWindow && !l.IsPresent() }

// keptUntil returns a time, in Unix milliseconds, after which a quota has forgotten the buckets of
// the window that l stands for.
func keptUntil(l *Limit) int64 {
	until := l.End()
	if !l.IsPresent() || l.Previous() != nil { // the buckets are still reported during the next window, and the next month may be longer
		until = until.Add(l.Period() + l.Period()/7)
	}
	return until.UnixMilli()
}

// hashOfKeyNames hashes the names of a limit's key parts, which decide whose erasure covers its
// buckets. The hash is stored, and is never 0.
func hashOfKeyNames(names ...string) int64 {
	return int64(uint32(xxhash.Sum64String(strings.ToLower(strings.Join(names, "|")))) | 1)
}

// In a batch, a note is encoded in reserved slots. An earlier release may have used the bucket again
// and stored it with those slots. So the last slot is a checksum of the takes, by which unpack
// recognizes an outdated note.
var noteSlots = crdt.AsideSlots()

func isNote(s crdt.Slot) bool {
	return s.Writer == 0 && s.P == s.N && slices.Contains(noteSlots[:], s.SlotID)
}

func hasNote(in *crdt.Entry) bool {
	return in.Taken == nil && slices.ContainsFunc(in.Bucket.Slots(), isNote)
}

func checksumOfTakes(b *crdt.Bucket) (sum int64) {
	for _, s := range b.Slots() {
		if s.Writer != 0 {
			sum = (sum + s.N) % (1 << 54)
		}
	}
	return sum + 1
}

// pack adds the bucket and its note to a batch of at most size bytes, and reports whether it fits.
func (r *record) pack(p *crdt.Packer, size int) bool {
	b := *r.Bucket
	if r.since != 0 {
		b = r.Clone()
		for i, value := range [...]int64{r.since, r.until, r.capacity, int64(r.variant), r.keyNames, checksumOfTakes(r.Bucket)} {
			if value > 0 {
				b.Raise(noteSlots[i], value, value)
			}
		}
	}
	return p.Add(&crdt.Definition{Name: r.name, Policy: r.policy}, r.key, &b, b.Mark, size)
}

// unpack removes the note from a bucket of a batch. The record's note is zero if there was none, or
// if the bucket has been in use since.
func unpack(in *crdt.Entry) record {
	var v [len(noteSlots)]int64
	slots := in.Bucket.Slots()
	in.Bucket.PNCounter = crdt.PNCounter{}
	for _, s := range slots {
		if isNote(s) {
			v[slices.Index(noteSlots[:], s.SlotID)] = s.P
		} else {
			in.Bucket.Raise(s.SlotID, s.P, s.N)
		}
	}
	if v[5] != checksumOfTakes(&in.Bucket) {
		clear(v[:])
	}
	r := record{seriesKey{window: window{in.Limit, windowOf(&in.Bucket)}, variant: uint32(v[3])}, string(in.Key), &in.Bucket,
		note{since: v[0], until: v[1], capacity: v[2], keyNames: v[4], policy: in.Policy}}
	if !r.isQuota() {
		r.clock = in.Policy
	}
	return r
}
