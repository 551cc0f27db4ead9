package model

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Token is the unit of usage. A rate of one token per minute refills 1 per millisecond.
const Token = 60_000

// Model is the state of a cluster. It is not safe for concurrent use.
type Model struct {
	Config       Config
	Now          time.Time
	Reservations []Reservation // the reservations that can still be settled, oldest first
	Tally        Tally
	Without      []Limitation // tolerances that are turned off

	// Holds reports whether the node of a single-node cluster has a bucket in memory. It is nil for
	// larger clusters, where each node evicts on its own.
	Holds func(*Bucket) bool

	buckets  map[BucketID]*Bucket
	accounts map[string]Account // by Customer.String
	grants   map[GrantID]Grant
	counts   map[counter]Counts
	locks    map[BucketID]Lock // by BucketID.anyRate
	takes    []Reservation     // takes with an idempotency key that have not been refunded
	erased   []Customer
	behind   time.Duration   // how much time the refill clock may have lost in restarts
	stalled  time.Time       // until when a bucket from the log of strict limits may be ahead of the refill clock: see mayStall
	crowded  map[string]bool // limits that have reached max_buckets

	unsettledUntil time.Time // until this time, nodes may still be adapting buckets to an override that has ended

	aside      map[asideID]aside
	asideLocks map[asideLockID]asideLock
	lockOwners map[BucketID][]Limit // the definitions under which each of locks may have started
	replaced   []replacedWindow
	deferred   []deferred
	due        []deferred // their quota is back in the config, but no node has started yet
	startedAt  time.Time  // see Started
}

// BucketID identifies a bucket.
type BucketID struct {
	Limit, Key string
	Rate       Rate // the caller's rate if the limit is sized by callers, otherwise 0
	Overflow   bool // this is the overflow bucket that serves the key while the key has no bucket of its own
}

func (a BucketID) compare(b BucketID) int {
	return cmp.Or(cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Rate, b.Rate))
}

// Bucket is what one key has used of one limit.
type Bucket struct {
	BucketID
	Keys     Keys  // the keys of some request that uses this bucket
	Used     int64 // in units of Token
	Previous int64 // Used at the end of the previous window, with later settlements
	Margin   int64 // possible error of Used
	Unknown  bool  // Used and Previous cannot be predicted: see Forget and Resume

	requested bool  // a request has reached the bucket, so a node may have created it
	evicted   bool  // a node may have evicted the bucket while it had usage
	charged   int64 // the total ever taken or charged, which is an upper bound for an Unknown usage
	written   bool  // something was taken or charged
	credited  bool  // something was given back
	mayCancel bool  // its debt dates from before the end of an override: see OverrideDebt
	mayReturn int64 // usage erased or cleared during the current sub-minute window: see MayMissErasure

	log    []loggedTake // the takes of a sliding window, oldest first; never modified, so that copies can share it
	left   []loggedTake // the takes that have left the window; never modified, like log
	mayOwe bool         // the key may be in debt, so Used may exceed the sum of the takes in log: see sliding.go

	sinceWindow    int64     // of a short window: the usage that it has not inherited
	writtenAt      time.Time // the last take, charge or credit
	reducedAt      time.Time // see reduceInherited
	windowEditedAt time.Time // when the bucket last got another window, or returned from an edit

	owners    owners
	fullAt    time.Time // when the bucket had certainly refilled, if it is full
	chargedAt time.Time
	resetAt   time.Time // the last reset; nodes record a reset only if its window had a take or a charge
}

// New returns a cluster in which nothing has been used.
func New(cfg Config, now time.Time) *Model {
	return &Model{Config: cfg, Now: now, Tally: NewTally(), buckets: map[BucketID]*Bucket{}, accounts: map[string]Account{},
		grants: map[GrantID]Grant{}, counts: map[counter]Counts{}, locks: map[BucketID]Lock{}, crowded: map[string]bool{},
		aside: map[asideID]aside{}, asideLocks: map[asideLockID]asideLock{},
		lockOwners: map[BucketID][]Limit{}}
}

// Clone returns an independent copy without Holds.
func (m *Model) Clone() *Model {
	c := &Model{Config: m.Config, Now: m.Now, Reservations: slices.Clone(m.Reservations), buckets: map[BucketID]*Bucket{},
		accounts: maps.Clone(m.accounts), grants: maps.Clone(m.grants), counts: maps.Clone(m.counts), locks: maps.Clone(m.locks),
		erased: m.erased, behind: m.behind, stalled: m.stalled,
		crowded: maps.Clone(m.crowded), aside: maps.Clone(m.aside), asideLocks: maps.Clone(m.asideLocks), deferred: m.deferred,
		due: m.due, startedAt: m.startedAt, lockOwners: maps.Clone(m.lockOwners),
		replaced: m.replaced, takes: slices.Clone(m.takes), unsettledUntil: m.unsettledUntil, Tally: m.Tally, Without: m.Without}
	for id, b := range m.buckets {
		c.buckets[id] = new(*b)
	}
	return c
}

// Buckets returns every bucket that a request has referred to, in a fixed order.
func (m *Model) Buckets() []*Bucket {
	return slices.DeleteFunc(m.allBuckets(), func(b *Bucket) bool { return b.Overflow })
}

func (m *Model) allBuckets() []*Bucket {
	return slices.SortedFunc(maps.Values(m.buckets), func(a, b *Bucket) int { return a.compare(b.BucketID) })
}

// Bucket returns a bucket that a request has referred to.
func (m *Model) Bucket(id BucketID) *Bucket { return m.buckets[id] }

// Lookup returns the bucket of a limit that is not sized by callers.
func (m *Model) Lookup(l Limit, keys Keys) *Bucket { return m.getOrCreate(l, keys, nil) }

// getOrCreate returns the bucket that a request uses. size is the size that the caller has sent, or
// nil.
func (m *Model) getOrCreate(l Limit, keys Keys, size *Size) *Bucket {
	id := BucketID{Limit: l.Name, Key: l.bucketKey(keys)}
	if l.Sized {
		id.Rate = cmp.Or(size, &l.Size).Rate
	}
	if m.buckets[id] == nil {
		m.buckets[id] = &Bucket{BucketID: id, Keys: keys}
	}
	return m.buckets[id]
}

// Used returns a bucket's usage in units of Token. For a concurrency limit that is the number of
// running calls.
func (m *Model) Used(b *Bucket) int64 {
	if m.Config.Limit(b.Limit).InFlight {
		return m.Reserved(b) * Token
	}
	return m.Visible(b).Used
}

// Advance lets time pass: buckets refill, windows end, and reservations, blocks and overrides expire.
func (m *Model) Advance(now time.Time) {
	for end := m.nextOverrideEnd(); !end.IsZero() && !end.After(now); end = m.nextOverrideEnd() {
		m.advance(end)
		m.endOverrides()
	}
	m.advance(now)
}

func (m *Model) advance(now time.Time) {
	for _, b := range m.buckets {
		l := m.Config.Limit(b.Limit)
		m.endWindows(b, now)
		if m.hasShadowDebt(b, b.Used) {
			m.Forget(b, ShadowDebt)
		}
		m.boundDebt(b)
		if l.Strict && l.Rate > 0 && b.Used > 0 && m.Tolerates(RefillTicks) {
			b.Margin = max(b.Margin, m.SizeOf(b).Rate.Tolerance()) // the clock of strict limits also advances between ticks
		}
		m.refill(b, now.Sub(m.Now))
	}
	passed := now.Sub(m.Now)
	m.Now = now
	for _, b := range m.buckets {
		m.slide(b, passed)
	}
	m.takeOver()
	m.expire()
	m.expireDeferred()
	m.expireBlocks()
	m.expireAside()
}

// hasShadowDebt reports whether a shadow limit that refills is in debt at the given usage. Only
// simultaneous requests to several nodes can cause that.
func (m *Model) hasShadowDebt(b *Bucket, used int64) bool {
	l := m.Config.Limit(b.Limit)
	return l.Shadow && l.UsesRefillClock() && used > m.SizeOf(b).Capacity*Token
}

func (m *Model) refill(b *Bucket, d time.Duration) {
	rate := m.SizeOf(b).Rate
	elapsed := m.Now.Sub(m.Now.Truncate(week))
	amount := rate.Over(elapsed+d) - rate.Over(elapsed) // so that rounding errors do not add up
	switch margin := max(b.Margin, rate.Tolerance()); {
	case amount == 0:
	case amount >= b.Used+margin:
		if b.Used+b.Margin > 0 {
			b.fullAt = m.Now.Add(rate.timeFor(b.Used + margin))
		}
		b.Used, b.Margin = 0, 0
	case amount >= b.Used:
		b.Used, b.Margin = 0, min(b.Used+b.Margin, max(b.Used+margin-amount, rate.Tolerance()))
	case m.Tolerates(RefillTicks):
		b.Used, b.Margin = b.Used-amount, margin
	default:
		b.Used -= amount
	}
}

// StopAll records that no node is running. The next start counts the downtime as refill, but
// withholds up to a second of it in case the wall clock has changed. The clock also stands still
// during the last moments of a stop.
func (m *Model) StopAll() {
	m.MayUndoEvictions()
	if !m.Tolerates(Downtime) {
		return
	}
	m.PauseClock(time.Second * 5 / 4)
	m.behind += time.Second * 5 / 4
	m.stalled = m.Now.Add(time.Second * 5 / 4)
	for _, b := range m.buckets {
		b.mayOwe = true // Used misses some refill while the logged takes expire on time, so Used may exceed their sum
		m.reach(SlidingStopped, len(b.log) > 0)
		m.reach(ShortWindowStopped, b.Used > 0 && m.Config.Limit(b.Limit).Carries())
		wasRefilling := b.Used+b.Margin > 0 || m.Now.Sub(b.fullAt) < time.Second*5/4 // after a crash, the clock starts from an earlier reading
		if perSecond := m.SizeOf(b).Rate.Over(time.Second); perSecond > 0 && wasRefilling {
			b.Margin = max(b.Margin, m.SizeOf(b).Rate.Tolerance()) + perSecond*5/4
		}
	}
	for id, a := range m.aside {
		if perSecond := a.size.Rate.Over(time.Second); perSecond > 0 && a.Used+a.Margin > 0 {
			a.Margin = max(a.Margin, a.size.Rate.Tolerance()) + perSecond*5/4
			m.aside[id] = a
		}
	}
}

// Crash records that a node was killed. Near max_buckets, a bucket that a credit had emptied may
// have been evicted. A stored copy is then the only one, and may lack the credit.
func (m *Model) Crash() {
	for _, b := range m.buckets {
		if m.Config.Limit(b.Limit).MaxBuckets == 0 {
			continue
		}
		if b.credited {
			m.Forget(b, EvictedCredit)
		}
	}
}

// RefillOnOtherSides records that the sides of a partition have considered each other stopped for
// the duration d. With on_partition: open, each of the two other nodes may have refilled the
// buckets, and counted down the lockouts, for that long as well.
func (m *Model) RefillOnOtherSides(d time.Duration) {
	for _, b := range m.buckets {
		if d > 0 && b.Used+b.Margin > 0 && m.Config.Limit(b.Limit).OnPartition == "open" && m.Tolerates(OpenPartition) {
			b.Margin += m.SizeOf(b).Rate.Over(2 * d)
		}
	}
	for id, lock := range m.locks {
		if l := m.Config.Limit(id.Limit); d > 0 && l != nil && l.OnPartition == "open" && m.Tolerates(OpenPartition) {
			m.locks[id] = lock.mayEndSooner(2 * d)
		}
	}
}
