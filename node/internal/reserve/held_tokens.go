package reserve

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// shares tracks, for each limit and key, the unfinished reservations and the tokens that the open
// ones hold. Every denied take reads it, so it has a lock of its own.
type shares struct {
	mu sync.RWMutex // acquired after any other lock, and held only briefly
	of map[string]*limitShares
}

// limitShares holds the keyShare of each key of one limit.
type limitShares struct {
	keys   map[string]*keyShare
	tokens int64 // tokens that open reservations hold, or the running calls of a concurrency limit

	overflow map[string]*keyShare // the open estimates of all keys in each overflow bucket, by that bucket's key
}

// find returns the keyShare of a key or an overflow bucket, or nil.
func (l *limitShares) find(key string) *keyShare {
	if limit.IsOverflow(key) {
		return l.overflow[key]
	}
	return l.keys[key]
}

// add counts a key's hold, whose tokens are negative if it ends, in the limit's total and in the
// overflow bucket that has paid it, if any.
func (l *limitShares) add(key string, h hold) {
	l.tokens += h.tokens
	if !h.overflow || h.tokens == 0 {
		return
	}
	key = limit.OverflowKey(key)
	k := l.overflow[key]
	if k == nil {
		k = new(keyShare)
		l.overflow[key] = k
	}
	h.apart = false
	k.add(h)
	k.held += cmp.Compare(h.tokens, 0)
	if k.held == 0 {
		delete(l.overflow, key)
	}
}

// find returns the keyShare of a limit's key, or nil. Caller holds mu.
func (s *shares) find(limit, key string) *keyShare {
	if l := s.of[limit]; l != nil {
		return l.find(key)
	}
	return nil
}

type bucketName struct{ limit, key string }

// keyShare counts the reservations on one key.
type keyShare struct {
	limit *limitShares
	key   string
	held  int    // number of unfinished reservations
	open  []hold // sorted by deadline

	unsettled *reservation                // head of the list of records that may still change the bucket; guarded by Reservations.mu
	sums      *[summedWindows]estimateSum // of the records in that list, once a spending chain has asked; guarded likewise
}

// spareShares is a pool of empty keyShares. Most keys need one only for the duration of a call.
var spareShares = sync.Pool{New: func() any { return new(keyShare) }}

// hold is the sum of the tokens of a key's open reservations that have the same deadline, creation
// time and source. The fields until (the deadline) and made (the creation time) are in Unix seconds.
type hold struct {
	until, made, tokens int64
	source
	apart bool // the tokens are not from the key's bucket: they are concurrency slots, or another bucket has served them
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

// add adds h.tokens, which may be negative, to the matching hold. It creates or removes the hold as
// needed.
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

// made returns when a reservation was made, in Unix seconds. The IDs of the first release do not
// contain that time, so for those it returns math.MaxInt64, which makes them count as just made.
func (rec *reservation) made() int64 {
	if at, known := rec.ID.Made(); known {
		return at
	}
	return math.MaxInt64
}

// count adds a reservation to the keyShare of its key, unless it is counted there already, and
// records whether it is open. Its estimate must be known.
func (s *shares) count(rec *reservation, open bool) {
	if rec.share != nil && (rec.open.tokens > 0) == open {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if rec.share == nil {
		l := s.of[rec.Limit]
		if l == nil {
			l = &limitShares{keys: map[string]*keyShare{}, overflow: map[string]*keyShare{}}
			s.of[strings.Clone(rec.Limit)] = l
		}
		rec.share = l.keys[rec.Key]
		if rec.share == nil {
			rec.share = spareShares.Get().(*keyShare)
			rec.share.limit, rec.share.key = l, rec.Key
			l.keys[rec.Key] = rec.share
		}
		rec.share.held++
	}
	s.hold(rec, open)
}

// hold adds a reservation's tokens to its keyShare when it opens, and removes them when it is no
// longer open. Caller holds s.mu.
func (s *shares) hold(rec *reservation, open bool) {
	switch {
	case (rec.open.tokens > 0) == open:
	case open:
		rec.open = hold{until: rec.ID.Deadline(), made: rec.made(), source: rec.source(), tokens: rec.Cost, apart: rec.Apart || rec.inOverflow()}
		rec.share.add(rec.open)
		rec.share.limit.add(rec.share.key, rec.open)
	default:
		rec.open.tokens *= -1
		rec.share.limit.add(rec.share.key, rec.open)
		if rec.share.held == 1 {
			rec.share.open = rec.share.open[:0]
		} else {
			rec.share.add(rec.open)
		}
		rec.open = hold{}
	}
}

// forget removes a reservation from the keyShare of its key, if it is counted there. Caller holds
// Reservations.mu.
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
		if rec.share.sums != nil {
			clear(rec.share.sums[:])
		}
		spareShares.Put(rec.share)
	}
	rec.share = nil
}

// held returns the number of unfinished reservations on a key.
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

// largest returns the highest number of unfinished reservations on any one key.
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

// Reserved returns the tokens that open reservations hold in a key's bucket, or the number of
// running calls for a concurrency limit. It leaves out estimates from a window that has ended,
// those that a reset has removed, and those in a bucket that is out of use since a config edit.
func (r *Reservations) Reserved(l *limiter.Limit, key string) (tokens int64) {
	r.walkOpen(l, key, func(h hold) bool {
		tokens += h.tokens
		return true
	})
	return tokens
}

// OfLimit returns the tokens that open reservations hold over all keys of a limit, or the number of
// running calls for a concurrency limit.
func (r *Reservations) OfLimit(limit string) int64 {
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	if l := r.shares.of[limit]; l != nil {
		return l.tokens
	}
	return 0
}

// EachRunningKey calls visit for each key whose open reservations hold something outside its bucket,
// with that amount. For a concurrency limit, the amount is the number of running calls.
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

// FreedBy returns the time by which expiring reservations will have refunded at least the given
// number of tokens to a key's bucket, if none of them is settled. ok is false if they hold fewer
// tokens.
func (r *Reservations) FreedBy(l *limiter.Limit, key string, tokens int64) (at time.Time, ok bool) {
	if r.held.Load()+r.committed().held.Load() == 0 { // the usual case for a denied take
		return at, false
	}
	r.walkOpen(l, key, func(h hold) bool {
		if l.Sliding > 0 && time.Unix(h.until+1, 0).Sub(time.UnixMilli(h.takenAt)) >= l.Sliding {
			return true // skip it: the estimate leaves the sliding window before the reservation expires
		}
		tokens -= h.tokens
		at, ok = time.Unix(h.until+1, 0), tokens <= 0
		return !ok
	})
	return at, ok
}

// walkOpen calls visit for each hold (open reservations with the same deadline) that counts in a
// key's current bucket, in the order of their deadlines, until visit returns false.
func (r *Reservations) walkOpen(l *limiter.Limit, key string, visit func(h hold) (more bool)) {
	if r.shares.held(l.Name, key) == 0 && (r.draft == nil || r.draft.base.shares.held(l.Name, key) == 0) {
		return
	}
	in := scopeOf(l, key, r.Takes.ResetAt(l, key))
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	var open []hold
	if r.draft != nil {
		open = r.draft.openHolds(l.Name, key)
	} else if k := r.shares.find(l.Name, key); k != nil {
		open = k.open
	}
	for _, h := range open {
		if r.isHeld(&in, &h) && !visit(h) {
			return
		}
	}
}

// isHeld reports whether a hold counts in a scope.
func (r *Reservations) isHeld(in *scope, h *hold) bool {
	switch {
	case h.apart != in.limit.InFlight:
		return false
	case h.apart:
		// An edit also sets aside holds that are not in the bucket, such as concurrency slots.
		// Their takenAt is rounded down to the second, so one is certainly older than the edit only
		// if takenAt plus 1000 ms is.
		return h.takenAt > r.editedAt()-1000 || !r.wasEditedSince(in.limit, h.takenAt+1000)
	}
	return in.Locate(r.withHistory(in.limit, h.made, h.source)) == estimate.Current
}
