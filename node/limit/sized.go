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

// Callers size some limits: each call brings a capacity and a rate, say from a database. The rate is a part of the bucket's key, so that all
// nodes refill a bucket alike. The capacity is not, as no bucket stores one.
//
//	tenant-7 NUL 1/100000    10 tokens a second, in thousandths a nanosecond

// Size is what a caller brings.
type Size struct {
	Capacity crdt.Milli
	Rate     crdt.Rate
}

// sizes is a limit in the sizes that were asked for lately.
type sizes struct {
	most Size // what a caller may ask for
	mu   sync.RWMutex
	by   map[Size]*Limit // nil values were asked for before a reload

	overflowed atomic.Bool // by has been cleared, so buckets may have rates that it lacks
}

// newSizes remembers the sizes of the limit's previous definition, if there is one.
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

// Rates returns the refill rates that callers have recently supplied for a sized limit, in no particular order.
func (l *Limit) Rates() []crdt.Rate {
	l.sizes.mu.RLock()
	defer l.sizes.mu.RUnlock()
	rates := map[crdt.Rate]bool{}
	for size := range l.sizes.by {
		rates[size.Rate] = true
	}
	return slices.Collect(maps.Keys(rates))
}

// KnowsAllRates tells whether Rates has the rate of every bucket.
func (l *Limit) KnowsAllRates() bool { return !l.sizes.overflowed.Load() }

// FillsQuickly tells whether a caller's size refills within a few ticks of the refill clock. The tick is chosen for the configured limits, and
// is too coarse for such a bucket: takes have to interpolate between ticks.
func (l *Limit) FillsQuickly() bool {
	return l.sizes != nil && l.Rate.Time(l.Capacity) < ticksToFill*coarsestTick
}

// maxSizes bounds those that are remembered, at some 500 bytes each. With more, they are made anew.
const maxSizes = 10_000

// sized is the limit in a size.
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
	next.size, next.Capacity, next.Rate, next.Early, next.derived = size, size.Capacity, size.Rate, early(size.Rate, coarsestTick), nil
	if next.FillsQuickly() || next.Strict {
		next.Early = 0 // there is no tick to wait for
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.by) >= maxSizes {
		clear(s.by)
		s.overflowed.Store(true)
	}
	s.by[size] = &next
	return &next
}

// sizedBy is the limit that a bucket's key belongs to: in the largest size of its rate.
func (l *Limit) sizedBy(key string) *Limit {
	size := l.sizes.most
	if i := strings.LastIndexByte(key, 0); i >= 0 {
		if rate, ok := crdt.ParseExact(key[i+1:]); ok {
			size.Rate = rate
		}
	}
	return l.sized(size)
}

// AppendSized appends the key of a bucket that refills at a rate. A long one is hashed, to leave room for it.
func AppendSized(b []byte, key string, rate crdt.Rate) []byte {
	const maxSuffix = 1 + 20 + 1 + 20 // bytes of a rate
	if len(key) > crdt.MaxKey-maxSuffix {
		b = api.AppendHash(b, key)
	} else {
		b = append(b, key...)
	}
	return rate.AppendExact(append(b, 0))
}

// Shown is a bucket's key as people know it.
func (l *Limit) Shown(key string) string {
	if l.sizes == nil {
		return key
	}
	if i := strings.LastIndexByte(key, 0); i >= 0 {
		return key[:i]
	}
	return key
}

// MostRate is how fast the limit refills, or the most that callers may ask for.
func (l *Limit) MostRate() crdt.Rate {
	if l.sizes != nil {
		return l.sizes.most.Rate
	}
	return l.RefillRate()
}

// SizedBy is who brings the limit's numbers, in the word of the config; "": nobody.
func (l *Limit) SizedBy() string {
	if l.sizes != nil {
		return "caller"
	}
	return ""
}

// Sized tells whether callers bring the limit's numbers.
func (l *Limit) Sized() bool { return l.sizes != nil }

// In is the limit in a caller's size, or a refusal.
func (l *Limit) In(size Size) (*Limit, error) {
	most := l.sizes.most
	switch {
	case size.Capacity < crdt.Token || size.Capacity > most.Capacity:
		return nil, api.Refuse("%s: capacity %d is out of range; the limit's config allows 1 to %d", l.Name, size.Capacity/crdt.Token, most.Capacity/crdt.Token)
	case size.Rate == crdt.Rate{} || size.Rate.Above(most.Rate):
		return nil, api.Refuse("%s: refill rate %v per second is out of range; the limit's config allows more than 0 and at most %v", l.Name, size.Rate.PerSecond(), most.Rate.PerSecond())
	}
	return l.sized(size), nil
}

// Clamped is In for callers that cannot handle an error: a capacity or rate above the configured maximum becomes that maximum. So does a
// rate of zero. With a capacity of zero, every cost exceeds the capacity.
func (l *Limit) Clamped(size Size) *Limit {
	most := l.sizes.most
	if size.Rate == (crdt.Rate{}) || size.Rate.Above(most.Rate) {
		size.Rate = most.Rate
	}
	size.Capacity = min(size.Capacity, most.Capacity)
	return l.sized(size)
}

// Asked is the limit with the numbers that hold for a caller's key, and the key of its bucket. A sized limit has its largest size, until the
// caller says another one.
func (l *Limit) Asked(key string) (*Limit, string) {
	if l.sizes == nil {
		return l.For(key), key
	}
	l = l.sized(l.sizes.most)
	return l, l.SizedKey(key)
}

// SizedKey is the key of the bucket that serves a caller's key in this size.
func (l *Limit) SizedKey(key string) string {
	var room [crdt.MaxKey + 1]byte
	return string(AppendSized(room[:0], key, l.Rate))
}
