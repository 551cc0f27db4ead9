// Package limit says what a limit in force is: how its buckets are called, and which numbers hold for whom, and when. It holds no buckets.
//
//	limit.go     Limit, and the keys of its buckets
//	measure.go   what it counts, and whose addresses pass
//	sized.go     numbers that each call brings
//	plans.go     other numbers for some customers, and who is blocked
//	network.go   customers that are networks
//	custom.go    numbers for one customer: overrides and top-ups
//	expiry.go    overrides that end
//	window.go    quotas, and when they begin anew
//	step.go      windows shorter than a minute
//	step_restart.go  how those continue after a restart
//	chain.go     quotas that are spent in order
//	balance.go   what a bucket holds, as views show it
//	lockout.go   where locked keys are kept
//	inforce.go   the limits that hold now
//	registry.go  how they are made
//	deprecated.go  released functions that the node no longer uses
package limit

import (
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/match"
)

// Limit is a limit in force. It is immutable: a reload puts another in its place. A take that still uses the old one does no harm, as no
// bucket depends on it.
type Limit struct {
	Rule       *match.Rule   // its compiled conditions; nil: it has none
	shown      *atomic.Int64 // the refill clock that its buckets live on
	plans      *byPlan       // nil: there can be none
	sizes      *sizes        // nil: the limit has numbers of its own
	Index      int           // of its counters; a name keeps its index for good
	ID         uint16        // see InForce.At
	Series     uint32        // identifies its buckets in this process; for use within this module
	Removed    bool          // not in force any more, or not yet
	Unlimited  bool          // it counts usage and denies nothing; its Capacity is crdt.MaxCapacity
	expires    bool          // its numbers are those of an override with an expiry
	keepsSteps bool          // it is the Locks of a limit whose lockouts get longer
	Locks      *Limit        // holds the keys that are locked out; nil: there is no lockout
	step       *stepClock    // nil: it has no short window
	plan       string        // whose numbers these are; "": everybody's
	size       Size          // that a caller brought
	topUps     topUps
	plainUpTo  int64 // see Plain
	*Counts          // of its series
	crdt.Definition
	hash    uint64   // of the name: for segments
	Keys    []string // what callers call the parts of its key
	KeySpec key.Spec // the parsed Key, for use within this module
	Places  []string // where requests carry each: header=X-Org
	AsGiven bool     // keys in paths count as they are
	span             // of its window, if it has one

	Offered crdt.Milli   // by refill on this node's reading, up to Since
	Since   crdt.Instant // a reading of shown

	derived *derivedValues // nil: there may be thousands of limits like this one
}

// Counts are what takes of one series count at once, and not under the lock of a shard. They have a cache line of their own.
type Counts struct {
	Held     atomic.Int64  // buckets that this node has
	Repeated atomic.Uint64 // takes that were refused as the one before (node/refusal)
	_        [48]byte
}

// Reading is R as takes on this limit's buckets see it now: one load an operation, so that
// all of it happens at one reading.
func (l *Limit) Reading() crdt.Instant { return crdt.Instant(l.shown.Load()) }

// Plain tells whether a take of this cost depends on nothing but its bucket and the customer's account: the limit counts requests in buckets of
// its own size, exempts nobody, and the cost fits its capacity.
func (l *Limit) Plain(cost int64) bool { return uint64(cost-1) < uint64(l.plainUpTo) }

// setCapacity sets a capacity, which may be crdt.Unlimited, and what follows from it.
func (l *Limit) setCapacity(capacity crdt.Milli) {
	l.Capacity, l.Unlimited = min(capacity, crdt.MaxCapacity), capacity == crdt.Unlimited
	if length := l.refillsPer(); length > 0 {
		l.Rate, _ = crdt.RateOf(uint64(max(1, min(l.Capacity, l.LargestCapacity()).Whole())), length)
	}
	if l.Unlimited && l.TTL == 0 {
		l.TTL = 10 * time.Minute // the default would be twice the time to fill
	}
}

// refillsPer returns the length of a sliding or short window, in which its token bucket refills one capacity. It returns 0 for other limits.
func (l *Limit) refillsPer() time.Duration {
	if l.step != nil {
		return l.step.window.Length()
	}
	return l.Sliding
}

// LargestCapacity returns the largest capacity that a plan or an override may set. It is for use within this module.
func (l *Limit) LargestCapacity() crdt.Milli {
	return min(l.Definition.LargestCapacity(), l.Quota().MaxCapacity())
}

// configured returns the capacity as setCapacity takes it.
func (l *Limit) configured() crdt.Milli {
	if l.Unlimited {
		return crdt.Unlimited
	}
	return l.Base()
}

// WarnsAt is the largest share in warn_at, in percent, of which more is used at a level; 0: none.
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

// Stores keep buckets in 64 segments, by a hash that is the same on every node and for good.
const (
	segmentBits = 6
	Segments    = 1 << segmentBits
)

// Segment is the segment of a key, 0 to 63.
func (l *Limit) Segment(key string) int {
	return int(crdt.Mix(l.hash, xxhash.Sum64String(key)) >> (64 - segmentBits))
}

// GlobalKey is the key of the bucket that all requests share, where a limit says so.
const GlobalKey = key.Everyone

// spec returns KeySpec, which a Limit lacks if a program has built it from the released fields.
func (l *Limit) spec() key.Spec {
	if len(key.Parts(l.KeySpec)) < len(l.Places) {
		return key.Parse(l.Places)
	}
	return l.KeySpec
}

// Stored returns the key that a stored bucket or reservation belongs to.
func (l *Limit) Stored(bucket string) string {
	if len(l.Keys) == 0 || l.AsGiven || IsOverflow(bucket) {
		return bucket
	}
	shown := l.Shown(bucket)
	return key.FromStored(l.spec(), shown) + bucket[len(shown):]
}

// OverflowBuckets is how many buckets of a limit serve the keys that it has no memory for: beyond
// max_buckets, and gone when they are full again.
const OverflowBuckets = 4096

var overflowKeys = func() string { // one string, so that a take allocates none
	var b []byte
	for i := range OverflowBuckets {
		b = append(b, key.OverflowMark, byte(i>>8), byte(i))
	}
	return string(b)
}()

// OverflowKey is the key of the overflow bucket that serves a key, the same on every node. It is no
// UTF-8, as every key of a request is.
func OverflowKey(bucket string) string {
	i := xxhash.Sum64String(bucket) % OverflowBuckets * key.OverflowBytes
	return overflowKeys[i : i+key.OverflowBytes]
}

// IsOverflow tells whether a key is that of an overflow bucket.
func IsOverflow(bucket string) bool { return key.IsOverflow(bucket) }
