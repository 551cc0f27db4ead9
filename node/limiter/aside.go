package limiter

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
)

// A config edit can leave buckets without a limit that holds them. They are set aside: kept in memory and in the stores, so that a revert finds
// them again. Nobody takes from them meanwhile, and they are not gossiped. edits.go moves buckets here and back.

const (
	asideFor = 30 * 24 * time.Hour // after the edit
	maxAside = 1 << 20             // buckets of quotas, and as many others. Keys with a top-up are kept beyond it
)

// asideID identifies a bucket that is set aside.
type asideID struct {
	limit, key string
	window     uint32      // the first generation of a quota's window; 0: a token bucket or a lockout
	policy     crdt.Policy // whose refill clock has marked the bucket
	meaning    uint32      // of a lockout: see meaningOf
}

// segment is limit.Limit.Segment, for a limit that may not exist.
func (id *asideID) segment() int {
	return int(crdt.Mix(xxhash.Sum64String(id.limit), xxhash.Sum64String(id.key)) / (1 << 64 / Segments))
}

// windowOf returns the first generation of the window that a bucket belongs to, or 0 if it is not a quota's.
func windowOf(b *crdt.Bucket) uint32 {
	if !b.IsQuota() {
		return 0
	}
	return b.Gen / crdt.Generations * crdt.Generations
}

// asideBucket is a bucket that is set aside. It is immutable once it is in a shelf.
type asideBucket struct {
	asideID
	crdt.Bucket
	asideNote
	was       *Limit       // that held it; nil: unknown, after a restart
	stoppedAt crdt.Instant // the refill clock when a starting node loaded it
}

// asideNote is what the limit that held a bucket knew about it. A field is 0 if it is unknown.
type asideNote struct {
	since    int64 // the time of the edit, in Unix milliseconds; 0: the node is starting, and has yet to write the note
	until    int64 // when that limit would have forgotten the bucket, in Unix milliseconds
	capacity int64 // of a token bucket, plus 1: usage above it was a debt
	keyNames int64 // see hashOfKeyNames
}

// In a store, the note is a set of slots of writer 0 whose P and N are equal. So it adds nothing to the usage, and an older node that is rolled
// back still finds the buckets of a removed limit. That node keeps the slots, so the last one says how much had been taken when they were written.
var noteSerials = []uint32{3, 4, 5, 6, 7, 10}

func (a *asideBucket) noteFields(meaning, taken *int64) []*int64 {
	return []*int64{&a.since, &a.until, &a.capacity, meaning, &a.keyNames, taken}
}

// taken returns a number above 0 that changes with each take.
func (a *asideBucket) taken() (sum int64) {
	for _, s := range a.Slots() {
		if s.Writer != 0 {
			sum = (sum + s.N) % (1 << 54)
		}
	}
	return sum + 1
}

// stored returns the bucket with its note.
func (a *asideBucket) stored() crdt.Bucket {
	b := a.Clone()
	for i, value := range a.noteFields(new(int64(a.meaning)), new(a.taken())) {
		if *value > 0 && a.since != 0 {
			b.Raise(crdt.SlotID{Serial: noteSerials[i]}, *value, *value)
		}
	}
	return b
}

// readAside removes the note from a stored bucket, and returns a copy of the bucket with that note. The note is zero if there was none, or if the
// bucket has been in use since.
func readAside(in *crdt.Entry) *asideBucket {
	a := &asideBucket{asideID: asideID{limit: in.Limit, key: string(in.Key), window: windowOf(&in.Bucket), policy: in.Policy}}
	a.Bucket = crdt.Bucket{Gen: in.Bucket.Gen, Filled: in.Bucket.Filled, Mark: in.Bucket.Mark, Touched: in.Bucket.Touched}
	var meaning, taken int64
	for _, s := range in.Bucket.Slots() {
		if isNote(s) {
			*a.noteFields(&meaning, &taken)[slices.Index(noteSerials, s.Serial)] = s.P
		} else {
			a.Raise(s.SlotID, s.P, s.N)
		}
	}
	if a.meaning, in.Bucket = uint32(meaning), a.Clone(); taken != a.taken() {
		a.meaning, a.asideNote = 0, asideNote{}
	}
	return a
}

func isNote(s crdt.Slot) bool {
	return s.Writer == 0 && s.P == s.N && slices.Contains(noteSerials, s.Serial)
}

// shelf holds the buckets that are set aside, by their segment in the stores. Its lock comes after those of the table's shards.
type shelf struct {
	mu       sync.Mutex
	segments [Segments]map[asideID]*asideBucket
	quotas   int    // buckets of quotas
	others   int    // token buckets and lockouts
	arrivals uint64 // counts the calls of add

	windows map[asideID]asideNote // the latest note of each quota's window, by its limit and window alone
}

func (s *shelf) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.quotas + s.others
}

// noteOfWindow returns the latest note with which a bucket of a window was set aside.
func (s *shelf) noteOfWindow(limit string, window uint32) (note asideNote, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	note, ok = s.windows[asideID{limit: limit, window: window}]
	return note, ok
}

// forgetWindows removes the notes of windows that have lapsed at a time in Unix milliseconds.
func (s *shelf) forgetWindows(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.windows, func(_ asideID, note asideNote) bool {
		return now >= min(note.until, note.since+asideFor.Milliseconds())
	})
}

// find returns a bucket, or nil.
func (s *shelf) find(id asideID) *asideBucket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.segments[id.segment()][id]
}

func (s *shelf) count(id *asideID) *int {
	if id.window != 0 {
		return &s.quotas
	}
	return &s.others
}

// add merges a bucket into the shelf. It returns false if there is no room, unless the bucket must be kept.
func (s *shelf) add(a *asideBucket, must bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := &s.segments[a.segment()]
	switch known := (*at)[a.asideID]; {
	case known != nil:
		a = mergeAside(known, a)
	case *s.count(&a.asideID) >= maxAside && !must:
		return false
	default:
		*s.count(&a.asideID)++
	}
	if *at == nil {
		*at = map[asideID]*asideBucket{}
	}
	(*at)[a.asideID] = a
	s.arrivals++
	if id := (asideID{limit: a.limit, window: a.window}); a.window != 0 && a.until > s.windows[id].until {
		if s.windows == nil {
			s.windows = map[asideID]asideNote{}
		}
		s.windows[id] = a.asideNote
	}
	return true
}

// mergeAside never merges a copy from before an erasure with one that records the erasure.
func mergeAside(a, b *asideBucket) *asideBucket {
	switch {
	case a.Touched < b.ErasedBefore():
		return b
	case b.Touched < a.ErasedBefore():
		return a
	}
	merged := *b
	merged.Bucket = a.Clone()
	merged.Join(&b.Bucket)
	merged.asideNote = asideNote{since: max(a.since, b.since), until: max(a.until, b.until), capacity: max(a.capacity, b.capacity),
		keyNames: cmp.Or(b.keyNames, a.keyNames)}
	if a.since == 0 || b.since == 0 { // that copy was in use more recently than the other note says
		merged.since = 0
	}
	return &merged
}

// remove removes a bucket, unless a merge has replaced it.
func (s *shelf) remove(a *asideBucket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := &s.segments[a.segment()]
	if (*at)[a.asideID] != a {
		return
	}
	*s.count(&a.asideID)--
	if delete(*at, a.asideID); len(*at) == 0 {
		*at = nil
	}
}

func (s *shelf) countArrivals() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.arrivals
}

// list returns the buckets of one segment.
func (s *shelf) list(segment int) []*asideBucket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.segments[segment]))
}

// all visits all buckets. The visitor may add and remove some.
func (s *shelf) all(visit func(*asideBucket) bool) {
	for segment := range Segments {
		for _, a := range s.list(segment) {
			if !visit(a) {
				return
			}
		}
	}
}
