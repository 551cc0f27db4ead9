package reserve

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/limiter"
)

// shares is what reservations hold of each bucket. Each refused take asks it, so it has a lock of its own.
type shares struct {
	mu sync.RWMutex // taken last, for a moment
	of map[string]*limitShares
}

// limitShares has the shares of one limit.
type limitShares struct {
	keys   map[string]*keyShare
	tokens int64 // of open reservations, or calls at once
}

// find returns a share, or nil. Caller holds mu.
func (s *shares) find(limit, key string) *keyShare {
	if l := s.of[limit]; l != nil {
		return l.keys[key]
	}
	return nil
}

type bucketName struct{ limit, key string }

// keyShare counts the reservations on one key.
type keyShare struct {
	limit *limitShares
	key   string
	held  int    // those that are not finished
	open  []hold // the first to end comes first

	unsettled *reservation // the first of those that are not final; guarded by Reservations.mu
}

// spareShares has empty shares. Most keys have one only for the length of a call.
var spareShares = sync.Pool{New: func() any { return new(keyShare) }}

// hold is what open reservations take that were made in one second, and end in one. Both are Unix seconds.
type hold struct {
	until, made, tokens int64
	source
	apart bool // from no bucket: calls at once, and what another bucket served
}

func (h hold) compare(o hold) int {
	apart := 0
	if h.apart != o.apart {
		apart = 1
		if o.apart {
			apart = -1
		}
	}
	return cmp.Or(cmp.Compare(h.until, o.until), cmp.Compare(h.made, o.made), cmp.Compare(h.takenAt, o.takenAt), cmp.Compare(h.counter, o.counter), apart)
}

// add notes tokens more or fewer.
func (k *keyShare) add(h hold) {
	if len(k.open) == 0 {
		k.open = append(k.open, h)
		return
	}
	i, known := slices.BinarySearchFunc(k.open, h, hold.compare)
	switch {
	case !known:
		k.open = slices.Insert(k.open, i, h)
	case k.open[i].tokens+h.tokens == 0:
		k.open = slices.Delete(k.open, i, i+1)
	default:
		k.open[i].tokens += h.tokens
	}
}

// made is when a reservation was made. Ids of older nodes do not say so: those count as made just now.
func (rec *reservation) made() int64 {
	if at, known := rec.ID.Made(); known {
		return at
	}
	return math.MaxInt64
}

// count updates the share of a reservation whose key is known.
func (s *shares) count(rec *reservation, open bool) {
	if rec.share != nil && (rec.open.tokens > 0) == open {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if rec.share == nil {
		l := s.of[rec.Limit]
		if l == nil {
			l = &limitShares{keys: map[string]*keyShare{}}
			s.of[strings.Clone(rec.Limit)] = l
		}
		if rec.share = l.keys[rec.Key]; rec.share == nil {
			rec.share = spareShares.Get().(*keyShare)
			rec.share.limit, rec.share.key, l.keys[rec.Key] = l, rec.Key, rec.share
		}
		rec.share.held++
	}
	s.hold(rec, open)
}

// hold notes that a reservation is open, or is not any more. The mutex is held.
func (s *shares) hold(rec *reservation, open bool) {
	switch {
	case (rec.open.tokens > 0) == open:
	case open:
		rec.open = hold{until: rec.ID.Deadline(), made: rec.made(), source: rec.source(), tokens: rec.Cost, apart: rec.Apart}
		rec.share.add(rec.open)
		rec.share.limit.tokens += rec.open.tokens
	default:
		rec.share.limit.tokens -= rec.open.tokens
		rec.open.tokens *= -1
		if rec.share.held == 1 {
			rec.share.open = rec.share.open[:0]
		} else {
			rec.share.add(rec.open)
		}
		rec.open = hold{}
	}
}

// forget takes out a reservation if it is counted. Caller holds Reservations.mu.
func (s *shares) forget(rec *reservation) {
	if rec.share == nil {
		return
	}
	rec.listUnsettled(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hold(rec, false)
	rec.share.held--
	if rec.share.held == 0 {
		delete(rec.share.limit.keys, rec.share.key)
		rec.share.limit, rec.share.key = nil, ""
		spareShares.Put(rec.share)
	}
	rec.share = nil
}

// held is how many unfinished reservations there are on a key.
func (s *shares) held(limit, key string) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.find(limit, key); k != nil {
		return k.held
	}
	return 0
}

// appendKeys appends the keys of a limit that have unfinished reservations.
func (s *shares) appendKeys(keys []string, limit string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if l := s.of[limit]; l != nil {
		return slices.AppendSeq(keys, maps.Keys(l.keys))
	}
	return keys
}

// largest returns the maximum of held over all keys.
func (s *shares) largest() (held int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, l := range s.of {
		for _, k := range l.keys {
			held = max(held, k.held)
		}
	}
	return held
}

// Reserved is how many tokens of a bucket are taken for reservations that are open, or how many calls run at once. Those of a quota that
// is over do not count, nor those that were reset or set aside.
func (r *Reservations) Reserved(l *limiter.Limit, key string) (tokens int64) {
	r.walkOpen(l, key, func(h hold) bool {
		tokens += h.tokens
		return true
	})
	return tokens
}

// OfLimit is how much open reservations hold of a limit, or how many calls run at once, over all keys.
func (r *Reservations) OfLimit(limit string) int64 {
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	if l := r.shares.of[limit]; l != nil {
		return l.tokens
	}
	return 0
}

// EachRunning visits, for each key that has any, how much its open reservations hold apart from a bucket. For a concurrency limit, that is the
// number of running calls.
func (r *Reservations) EachRunning(visit func(limit string, calls int64)) {
	r.EachRunningKey(func(limit, _ string, calls int64) { visit(limit, calls) })
}

// EachRunningKey is EachRunning with the keys.
func (r *Reservations) EachRunningKey(visit func(limit, key string, calls int64)) {
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	for limit, l := range r.shares.of {
		for key, k := range l.keys {
			calls := int64(0)
			for _, h := range k.open {
				if h.apart {
					calls += h.tokens
				}
			}
			if calls > 0 {
				visit(limit, key, calls)
			}
		}
	}
}

// FreedBy is when so many tokens have come back from open reservations, if nobody settles them.
func (r *Reservations) FreedBy(l *limiter.Limit, key string, tokens int64) (at time.Time, ok bool) {
	if r.held.Load()+r.committed().held.Load() == 0 { // most refused takes end here
		return at, false
	}
	r.walkOpen(l, key, func(h hold) bool {
		if l.Sliding > 0 && time.Unix(h.until+1, 0).Sub(time.UnixMilli(h.takenAt)) >= l.Sliding {
			return true // the estimate leaves the window before it expires
		}
		tokens -= h.tokens
		at, ok = time.Unix(h.until+1, 0), tokens <= 0
		return !ok
	})
	return at, ok
}

func (r *Reservations) walkOpen(l *limiter.Limit, key string, visit func(h hold) (more bool)) {
	if r.shares.held(l.Name, key) == 0 && (r.draft == nil || r.draft.base.shares.held(l.Name, key) == 0) {
		return
	}
	own, resetAt, editedAt := l.For(key), r.Takes.ResetAt(l, key), r.editedAt()
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	var open []hold
	if r.draft != nil {
		open = r.draft.openHolds(l.Name, key)
	} else if k := r.shares.find(l.Name, key); k != nil {
		open = k.open
	}
	for _, h := range open {
		if !h.apart && (h.takenAt <= resetAt || (h.counter != 0 || h.takenAt <= editedAt) && r.isSetAside(l, h.source)) {
			continue
		}
		if h.apart && h.takenAt <= editedAt-1000 && r.isSetAside(l, source{takenAt: h.takenAt + 1000}) { // it has only the second in which it was made
			continue
		}
		if r.isInWindow(own, h.made, h.source) && h.apart == l.InFlight && !visit(h) {
			return
		}
	}
}
