// Package refusal caches the latest denial among the buckets that one lock guards. A client that
// hammers an empty bucket gets the same answer until the refill clock advances or a bucket may have
// changed. The cache is read without the lock, so concurrent requests do not wait for each other.
package refusal

import (
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// Lock guards a set of buckets. Its holder may change them, so taking it invalidates the cached denial.
type Lock struct {
	mu    sync.Mutex
	count atomic.Uint32 // sequence lock: odd while a denial is cached; a read is consistent if count is unchanged after it
}

// Lock acquires the lock and invalidates the cached denial.
func (l *Lock) Lock() {
	l.mu.Lock()
	l.Forget()
}

// LockToLook acquires the lock but keeps the cached denial. A caller that then changes a bucket
// must call Forget.
func (l *Lock) LockToLook() { l.mu.Lock() }

// Forget invalidates the cached denial. Caller holds the lock.
func (l *Lock) Forget() {
	if l.count.Load()%2 == 1 {
		l.count.Add(1)
	}
}

// Unlock releases the lock.
func (l *Lock) Unlock() { l.mu.Unlock() }

// Last is the cached denial for one Lock. It is written with the lock held, and read without it.
type Last struct {
	limit   atomic.Pointer[limit.Limit]
	key     atomic.Uint64 // seeded hash of the key; two keys collide with a probability of 2^-64
	reading atomic.Int64
	plans   atomic.Uint32
	left    atomic.Int64
}

// Remember caches a denial until a bucket may have changed. The parameter left is the level of the
// key's bucket at the given clock reading, and the parameter plans is the value of
// Limit.PlanChanges that the level was computed with. Caller holds the lock.
func (r *Last) Remember(lock *Lock, l *limit.Limit, key uint64, reading crdt.Instant, plans uint32, left crdt.Milli) {
	lock.Forget()
	r.limit.Store(l)
	r.key.Store(key)
	r.reading.Store(int64(reading))
	r.plans.Store(plans)
	r.left.Store(int64(left))
	lock.count.Add(1)
}

// Is reports whether the latest denial was for this key, even if it is no longer valid. It does not
// touch the lock's cache line, which another core may own.
func (r *Last) Is(key uint64) bool { return r.key.Load() == key }

// Left returns the level of the key's bucket at the given clock reading. The second result is false
// unless a denial for that key is cached and still valid.
func (r *Last) Left(lock *Lock, l *limit.Limit, key uint64, reading crdt.Instant) (left crdt.Milli, known bool) {
	n := lock.count.Load()
	if n%2 == 0 || r.key.Load() != key || r.limit.Load() != l {
		return 0, false // no denial is cached for this bucket
	}
	if r.reading.Load() != int64(reading) || r.plans.Load() != l.PlanChanges() {
		return 0, false
	}
	left = crdt.Milli(r.left.Load())
	return left, lock.count.Load() == n
}
