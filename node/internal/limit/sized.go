package limit

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// For a caller-sized limit, each call supplies the capacity and the rate, for example from a
// database. The rate is appended to the bucket's key, so that all nodes refill the bucket at the
// same rate. The capacity is not, because buckets do not depend on a capacity. An example of such a
// key:
//
//	tenant-7 NUL 1/100000    10 tokens per second, written in thousandths of a token per nanosecond

// Size is the capacity and refill rate that a caller supplies.
type Size struct {
	Capacity crdt.Milli
	Rate     crdt.Rate
}

// sizes caches the variants of a caller-sized limit for recently requested sizes.
type sizes struct {
	most Size // the largest capacity and rate that a caller may supply
	mu   sync.RWMutex
	by   map[Size]*Limit // an entry with a nil value is a size from before a reload, kept so that Rates still returns its rate

	overflowed atomic.Bool // the map was cleared at some point, so buckets may have rates that it lacks
}

// newSizes returns an empty cache that still knows the rates requested from was, the limit's
// previous version, which may be nil.
func newSizes(most Size, was *Limit) *sizes {
	s := &sizes{most: most, by: map[Size]*Limit{}}
	if was != nil && was.sizes != nil {
		s.overflowed.Store(was.sizes.overflowed.Load())
		for _, rate := range was.Rates() {
			s.by[Size{most.Capacity, rate}] = nil
		}
	}
	return s
}

// Rates returns the refill rates that callers have recently supplied for a sized limit, in no
// particular order.
func (l *Limit) Rates() []crdt.Rate {
	l.sizes.mu.RLock()
	defer l.sizes.mu.RUnlock()
	rates := map[crdt.Rate]bool{}
	for size := range l.sizes.by {
		rates[size.Rate] = true
	}
	return slices.Collect(maps.Keys(rates))
}

// KnowsAllRates reports whether the result of Rates includes the rate of every bucket of the limit.
func (l *Limit) KnowsAllRates() bool { return !l.sizes.overflowed.Load() }

// maxSizes is the maximum number of cached variants of one limit, at about 500 bytes each. When the
// cache is full, it is cleared.
const maxSizes = 10_000

// sized returns the variant of the limit for a size, from the cache if possible.
func (l *Limit) sized(size Size) *Limit {
	if l.size == size {
		return l
	}
	s := l.sizes
	s.mu.RLock()
	known := s.by[size]
	s.mu.RUnlock()
	if known != nil {
		return known
	}
	next := *l
	next.size = size
	next.Capacity, next.Rate = size.Capacity, size.Rate
	next.derived = nil
	next.bridgeTicks()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.by) >= maxSizes {
		clear(s.by)
		s.overflowed.Store(true)
	}
	s.by[size] = &next
	return &next
}

// sizedBy returns the variant of the limit for a bucket key. It has the rate encoded in the key,
// and the maximum capacity.
func (l *Limit) sizedBy(key string) *Limit {
	size := l.sizes.most
	if i := strings.LastIndexByte(key, 0); i >= 0 {
		if rate, ok := crdt.ParseExact(key[i+1:]); ok {
			size.Rate = rate
		}
	}
	return l.sized(size)
}

// AppendSized appends to b the bucket key for a caller's key and rate. A long key is replaced by
// its hash, to leave room for the rate.
func AppendSized(b []byte, key string, rate crdt.Rate) []byte {
	const maxSuffix = 1 + 20 + 1 + 20 // NUL, numerator, slash, denominator
	if len(key) > crdt.MaxKey-maxSuffix {
		b = api.AppendHash(b, key)
	} else {
		b = append(b, key...)
	}
	return rate.AppendExact(append(b, 0))
}

// Shown returns a bucket key as it is shown to users, which is without the rate suffix of a
// caller-sized limit.
func (l *Limit) Shown(key string) string {
	if l.sizes == nil {
		return key
	}
	if i := strings.LastIndexByte(key, 0); i >= 0 {
		return key[:i]
	}
	return key
}

// MostRate returns the limit's refill rate, or for a caller-sized limit the highest rate that
// callers may supply.
func (l *Limit) MostRate() crdt.Rate {
	if l.sizes != nil {
		return l.sizes.most.Rate
	}
	return l.RefillRate()
}

// SizedBy returns the limit's sized_by setting, which is "caller" or "".
func (l *Limit) SizedBy() string {
	if l.sizes != nil {
		return "caller"
	}
	return ""
}

// Sized reports whether callers supply the limit's capacity and rate.
func (l *Limit) Sized() bool { return l.sizes != nil }

// In returns the variant of a caller-sized limit for a size. It returns an *api.Refusal if the size
// is outside the configured range.
func (l *Limit) In(size Size) (*Limit, error) {
	most := l.sizes.most
	switch {
	case size.Capacity < crdt.Token || size.Capacity > most.Capacity:
		return nil, api.Refuse("%s: capacity %d is out of range; the limit's config allows 1 to %d", l.Name, size.Capacity/crdt.Token, most.Capacity/crdt.Token)
	case size.Rate == crdt.Rate{} || size.Rate.Above(most.Rate):
		return nil, api.Refuse("%s: refill rate %v per second is out of range; the limit's config allows more than 0 and at most %v",
			l.Name, size.Rate.PerSecond(), most.Rate.PerSecond())
	}
	return l.sized(size), nil
}

// Clamped is like In, for callers that cannot handle an error. It replaces a capacity or rate above
// the configured maximum, and a rate of zero, with that maximum. It accepts a capacity of zero,
// which every cost exceeds.
func (l *Limit) Clamped(size Size) *Limit {
	most := l.sizes.most
	if size.Rate == (crdt.Rate{}) || size.Rate.Above(most.Rate) {
		size.Rate = most.Rate
	}
	size.Capacity = min(size.Capacity, most.Capacity)
	return l.sized(size)
}

// SizedKey returns the bucket key for a caller's key at this variant's rate.
func (l *Limit) SizedKey(key string) string {
	var room [crdt.MaxKey + 1]byte
	return string(AppendSized(room[:0], key, l.Rate))
}
