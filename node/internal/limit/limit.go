// Package limit turns the definitions in the config into active limits. It determines the keys of a
// limit's buckets, and the capacity, rate and window that apply to a given customer at a given
// time. It holds no buckets and decides no requests: see package limiter for that.
//
//	limit.go                 Limit, and the keys of its buckets
//	active.go                InForce, the set of active limits
//	registry.go              Registry, which builds that set from definitions
//	checks.go                exempt addresses, and errors for limits that a take cannot use
//	sized.go                 limits whose capacity and rate the caller supplies
//	plans.go                 the capacity and rate of each plan, and blocked customers
//	network.go               customers that are IP networks
//	overrides.go             overrides and top-ups of individual customers
//	expiry.go                adjusting buckets when an override expires
//	window.go                quotas and their windows
//	short_window.go          windows shorter than a minute
//	short_window_restart.go  resuming short windows after a restart
//	chain.go                 spending chains: quotas that are spent in order
//	balance.go               the level, usage and debt of a bucket, for reporting
//	lockout.go               the hidden limit that stores lockouts
//	derived.go               values that front ends cache for each limit
package limit

import (
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Limit is an active limit: a definition plus the state derived from it. It is immutable, and a
// reload replaces it with a new Limit. A take may safely finish with the old one, because buckets
// do not refer to a Limit.
//
// One configured limit can have several Limit values that share its buckets but differ in capacity
// and rate: one for each plan, override or caller-supplied size. Of and For select the one that
// applies to a key.
type Limit struct {
	Rule         *match.Rule   // the compiled When and Unless conditions; nil if there are none
	shown        *atomic.Int64 // the current reading of the refill clock that the limit's buckets use
	plans        *byPlan       // the limit's variant for each plan; nil if the Registry has no Customers
	sizes        *sizes        // the variants for caller-supplied sizes; nil unless callers size the limit
	Index        int           // index of the limit's counters; fixed for a name for the life of the process
	Series       uint32        // identifies the limit's buckets in this process
	Unlimited    bool          // the limit counts usage but denies nothing; Capacity is crdt.MaxCapacity
	expires      bool          // the capacity and rate come from an override that has an expiry
	interpolates bool          // see bridgeTicks
	keepsSteps   bool          // this is the Locks of a limit with escalating lockouts
	Locks        *Limit        // the hidden limit whose buckets are the lockouts; nil if there is no lockout
	step         *stepClock    // nil unless the window is shorter than a minute
	plan         string        // the plan that sets the capacity and rate; "" for the defaults
	size         Size          // the caller-supplied size; zero if there is none
	topUps       topUps
	plainUpTo    int64 // the largest cost for which Plain is true; 0 if the limit has no fast path
	*Counts            // shared by all limits with the same Series
	crdt.Definition
	hash    uint64   // hash of Name, used by Segment
	Keys    []string // the names of the key's parts, such as org and user
	KeySpec key.Spec // the parsed Key
	Places  []string // the source of each key part in a request, such as header=X-Org
	AsGiven bool     // keys in URL paths are used verbatim, without normalization
	span             // the current window, if the limit is a quota

	Offered crdt.Milli   // for statistics: the most refill that a bucket could have received on this node up to the reading in Since
	Since   crdt.Instant // the refill-clock reading at which this Limit was created

	clock     *refill.Clock  // for readings between ticks
	preceding []string       // see Preceding
	derived   *derivedValues // cache for Derived; nil for caller-supplied sizes, of which there can be thousands
}

// Counts holds the counters of one bucket series that are updated atomically instead of under a
// shard's lock. It is padded to fill a cache line.
type Counts struct {
	Held     atomic.Int64  // the number of buckets on this node
	Repeated atomic.Uint64 // denials answered without a bucket, mostly repeats of the last one (see node/internal/store/refusal)
	HasLost  atomic.Bool   // since the last sweep, this node has discarded usage of a quota for lack of room
	_        [44]byte
}

// Reading returns the current reading of the limit's refill clock. An operation should call it once
// and reuse the result, so that all its steps see the same time.
func (l *Limit) Reading() crdt.Instant {
	if l.interpolates {
		return l.interpolate()
	}
	return crdt.Instant(l.shown.Load())
}

// interpolate is a function of its own so that Reading can be inlined.
//
//go:noinline
func (l *Limit) interpolate() crdt.Instant { return l.clock.Interpolate(l.Policy) }

// LastTick is like Reading, but changes only when the clock ticks.
func (l *Limit) LastTick() crdt.Instant { return crdt.Instant(l.shown.Load()) }

// Plain reports whether a take of this cost can use the fast path, because it depends only on its
// bucket and the customer's account. That requires a cost from 1 up to the capacity, and a limit
// without any setting for which NeedsFullDecision is true, such as exemptions, a lockout or
// caller-supplied sizes. The limit must not follow another in a spending chain either.
func (l *Limit) Plain(cost int64) bool { return uint64(cost-1) < uint64(l.plainUpTo) }

// setCapacity sets the capacity, which may be crdt.Unlimited. It also sets the fields that depend
// on the capacity: Unlimited, the rate of a sliding or short window, and the default TTL of an
// unlimited limit.
func (l *Limit) setCapacity(capacity crdt.Milli) {
	l.Capacity = min(capacity, crdt.MaxCapacity)
	l.Unlimited = capacity == crdt.Unlimited
	if length := l.refillsPer(); length > 0 {
		l.Rate, _ = crdt.RateOf(uint64(max(1, min(l.Capacity, l.LargestCapacity()).Whole())), length)
	}
	if l.Unlimited && l.TTL == 0 {
		l.TTL = 10 * time.Minute // the default would be twice the time to fill
	}
}

// refillsPer returns the length of the limit's window if the window is sliding or shorter than a
// minute, and otherwise 0. Those two kinds of window are implemented with a token bucket, whose
// refill rate is the limit's capacity divided by this length.
func (l *Limit) refillsPer() time.Duration {
	if l.step != nil {
		return l.step.window.Length()
	}
	return l.Sliding
}

// LargestCapacity returns the largest capacity that a plan or an override may set.
func (l *Limit) LargestCapacity() crdt.Milli {
	return min(l.Definition.LargestCapacity(), l.Quota().MaxCapacity())
}

// configured returns the capacity without top-ups, or crdt.Unlimited. That is the form that
// setCapacity accepts.
func (l *Limit) configured() crdt.Milli {
	if l.Unlimited {
		return crdt.Unlimited
	}
	return l.Base()
}

// WarnsAt returns the highest warn_at threshold, in percent of the capacity, that the usage exceeds
// when a bucket is at level. It returns 0 if the usage exceeds none.
func (l *Limit) WarnsAt(level crdt.Milli) (share uint8) {
	capacity := l.Effective()
	used := (capacity - l.Withheld - level) * 100
	if l.WarnAt > 0 && used > capacity*crdt.Milli(l.WarnAt) {
		share = l.WarnAt
	}
	for _, more := range l.WarnMore {
		if used > capacity*crdt.Milli(more) {
			share = more
		}
	}
	return share
}

// Persistent stores divide buckets into 64 segments. The hash that selects the segment is the same
// on every node, and must never change.
const (
	segmentBits = 6
	Segments    = 1 << segmentBits
)

// Segment returns the storage segment of a key's bucket, from 0 to 63.
func (l *Limit) Segment(key string) int {
	return int(crdt.Mix(l.hash, xxhash.Sum64String(key)) >> (64 - segmentBits))
}

// GlobalKey is the key of the single bucket of a limit with `key: global`, which all requests share.
const GlobalKey = key.Everyone

// Stored converts the key of a stored bucket or reservation to the key under which the limit counts
// it now. The two differ if the key was stored without the current normalization, such as hashing.
func (l *Limit) Stored(bucket string) string {
	if len(l.Keys) == 0 || l.AsGiven || IsOverflow(bucket) {
		return bucket
	}
	shown := l.Shown(bucket)
	return key.FromStored(l.KeySpec, shown) + bucket[len(shown):]
}

// OverflowBuckets is the number of overflow buckets of a limit. Keys for which there is no room
// share these buckets. They do not count against max_buckets, and are removed when they are full again.
const OverflowBuckets = 4096

var overflowKeys = func() string { // all keys in one string, so that OverflowKey can slice it without allocating
	var b []byte
	for i := range OverflowBuckets {
		b = append(b, key.OverflowMark, byte(i>>8), byte(i))
	}
	return string(b)
}()

// OverflowKey returns the key of the overflow bucket that serves a key. The result is the same on
// every node. It is not valid UTF-8, so it cannot collide with the key of a request.
func OverflowKey(bucket string) string {
	return OverflowKeyAt(int(xxhash.Sum64String(bucket) % OverflowBuckets))
}

// OverflowKeyAt returns the key of the overflow bucket with an index below OverflowBuckets.
func OverflowKeyAt(i int) string { return overflowKeys[i*key.OverflowBytes:][:key.OverflowBytes] }

// IsOverflow reports whether a bucket key belongs to an overflow bucket.
func IsOverflow(bucket string) bool { return key.IsOverflow(bucket) }

// LossKey is the key of a bucket that exists once a quota's window has lost usage for lack of room.
// It has the form of an overflow key, so it is never listed or evicted, but no key is served from it.
const LossKey = "\xff\xff\xff"

// IsSingleUse reports whether l is a quota of one token, such as a one-time offer. A key that loses
// its bucket would get all of it again.
func (l *Limit) IsSingleUse() bool {
	return l.Window != crdt.NoWindow && l.Default().Capacity == crdt.Token
}

// DeniesNewKeys reports whether a limit without room denies new keys, instead of serving them from
// overflow buckets.
func (l *Limit) DeniesNewKeys() bool {
	return l.Strict || l.IsSingleUse() && !l.Shadow && l.CountWhen == nil
}
