// Package fallback has the token buckets with which middleware limits requests in its own process
// while no node responds.
package fallback

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math/big"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt/units"
)

const (
	maxKeys = 50_000

	// The bounds of a node's config.
	maxCapacity    int64 = 1e12
	maxRate              = 1_000_000
	maxFillSeconds       = 50 * 365 * 86_400
)

// Buckets keeps the most recently used buckets in two generations, and drops the older one when the
// newer is full. A denial counts as a use, so a flood of new keys does not free a key that keeps
// sending. The zero value is ready to use.
type Buckets struct {
	mu           sync.Mutex // guards the maps and their buckets
	newer, older map[uint64]*bucket
}

type bucket struct {
	used float64
	at   time.Time // has a monotonic reading
}

// identity includes the size, because a faster fallback would otherwise refill a slower one of the
// same limit.
type identity struct {
	limit, key string
	size       Size
}

var seed = maphash.MakeSeed()

// Take takes one token, and returns a function that refunds it once. If the bucket is empty, it
// returns nil and the time until the next token.
func (s *Buckets) Take(limit, key string, size Size) (refund func(), wait time.Duration) {
	id := maphash.Comparable(seed, identity{limit, key, size})
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.getOrCreate(id)
	now := time.Now()
	b.used = max(0, b.used-now.Sub(b.at).Seconds()*size.PerSecond)
	b.at = now
	if missing := b.used + 1 - size.Capacity; missing > 0 {
		return nil, time.Duration(min(missing/size.PerSecond, maxFillSeconds) * float64(time.Second))
	}
	b.used++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		b.used = max(0, b.used-1)
	}), 0
}

func (s *Buckets) getOrCreate(id uint64) *bucket {
	if b := s.newer[id]; b != nil {
		return b
	}
	b := cmp.Or(s.older[id], new(bucket))
	if s.newer == nil || len(s.newer) == maxKeys/2 {
		s.older, s.newer = s.newer, map[uint64]*bucket{}
	}
	s.newer[id] = b
	return b
}

// Size is the capacity and the refill rate of a bucket.
type Size struct{ Capacity, PerSecond float64 }

// ParseSize validates the fields of middleware.Config.Fallback.
func ParseSize(capacity int64, refillRate string) (Size, error) {
	size := Size{float64(capacity), cachedRate(refillRate)}
	switch {
	case capacity < 1 || capacity > maxCapacity:
		return Size{}, fmt.Errorf("Config.Fallback.Capacity must be from 1 to %d", maxCapacity)
	case size.PerSecond == 0 || size.PerSecond > maxRate:
		return Size{}, fmt.Errorf(`Config.Fallback.RefillRate must be a rate such as "10" or "600/m", above 0 and at most %d per second`, maxRate)
	case size.Capacity/size.PerSecond > maxFillSeconds:
		return Size{}, fmt.Errorf("Config.Fallback.RefillRate must fill the capacity of %d within 50 years", capacity)
	}
	return size, nil
}

// DecideRequest validates its options with each call, so rates are cached by their text.
var (
	rates       sync.Map
	ratesParsed atomic.Int64
)

func cachedRate(text string) float64 {
	const maxCached = 256
	if rate, ok := rates.Load(text); ok {
		return rate.(float64)
	}
	if ratesParsed.Add(1)%maxCached == 0 {
		rates.Clear()
	}
	rate := parseRate(text)
	rates.Store(text, rate)
	return rate
}

// parseRate returns tokens per second, or 0 if the text is invalid.
func parseRate(text string) float64 {
	plain, _ := units.PlainRate(strings.TrimSpace(text)) // "" is invalid too
	rate := units.PerNanosecond(plain)
	if rate == nil {
		return 0
	}
	perSecond, _ := rate.Mul(rate, big.NewRat(int64(time.Second), 1)).Float64()
	return perSecond
}
