package store

import (
	"cmp"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
)

// Restore merges a batch that Save made at a time, maybe in another cluster. theirs is what the refill clock of that cluster would read now, had it
// run on since. That clock is not imported: a jump would refill every bucket here.
func (c *Collection) Restore(batch []byte, made time.Time, theirs crdt.Readings) error {
	ours := c.store.cfg.Refill.Readings()
	// An erasure may be older than this cluster's clock, and then load cannot tell what preceded it.
	erasedSince := func(e ledger.Erasure) bool { return e.At > 0 && !made.After(e.At.Time()) }
	return eachEntry(&c.loader, batch, func(in *crdt.Entry) {
		then, now := theirs[in.Policy], ours[in.Policy]
		l := c.store.InForce().Of(in.Limit, in.Policy)
		if l != nil && l.Window == crdt.NoWindow && (l.InFlight || in.Bucket.IsQuota()) {
			l = nil // the bucket is set aside, and must not be refilled
		}
		if l != nil {
			if l.Steps() {
				return // the backup does not say which step its clock showed, and the window has usually ended
			}
			if e := l.Erasure(string(in.Key)); erasedSince(e) || l.Strict && missedErasure(&in.Bucket, made, e) {
				return
			}
			// A strict limit has a clock of its own, up to which Save has refilled it. A quota that follows an erasure is converted like its tombstone.
			now = ours[l.Policy]
			if l.Strict && (l.Window == crdt.NoWindow || in.Bucket.ErasedBefore() == 0) {
				then, now = in.Bucket.Mark+crdt.Instant(max(0, c.store.now().Sub(made))), l.Reading()
			}
			if !catchUp(l, in, then) {
				return
			}
		} else if erasedSince(c.store.Erasure(in.Limit, string(in.Key))) {
			return
		}
		noted := in.Bucket.ErasedBefore()
		in.Bucket.Rebase(then, now)
		if in.Taken != nil || !c.store.placeAfterErasure(l, in, noted) {
			return
		}
		var owed crdt.Owed
		if c.Owed != nil {
			owed = c.Owed(in.Limit, keyOf(in), &in.Bucket)
		}
		outdated := l != nil && isOutdated(l, keyOf(in)) // a backup is never from the first release, so the key setting was edited
		if l != nil && l.Holding(in.Bucket.Gen) != nil && !outdated {
			c.reconcile(l.Holding(in.Bucket.Gen), in, made, owed)
		} else {
			live := c.store.OpenAside(in.Limit, windowOf(&in.Bucket), keyOf(in), nil)
			if live.Bucket != nil {
				c.restoreQuota(live.Bucket, in, made, owed)
			} else if owed != (crdt.Owed{}) {
				in.Bucket = (&crdt.Bucket{Gen: windowOf(&in.Bucket)}).RestoredLess(&in.Bucket, made, owed)
			}
			live.Close()
		}
		if !outdated {
			c.load(in, made, ours)
			return
		}
		r := unpack(in)
		r.since = cmp.Or(r.since, c.store.now().UnixMilli())
		c.store.receive(r, fromStore)
	})
}

// missedErasure tells whether a strict bucket in a backup was last used before an erasure that its node had not heard of. Its mark is from when
// the backup was made, on a clock that runs at real time.
func missedErasure(b *crdt.Bucket, made time.Time, e ledger.Erasure) bool {
	return e.At > 0 && b.ErasedBefore() == 0 && made.Add(-time.Duration(b.Mark-b.Touched)).Before(e.At.Time())
}

// beforeOurClock bounds the readings of restored erasures that precede this cluster's refill clock. See plan.Records.Restore.
const beforeOurClock = crdt.Instant(100 * time.Millisecond)

// placeAfterErasure tells whether a bucket counts, whose backup is later than any erasure of its customer: the backup's node may have missed
// that. The bucket's converted readings are estimates, so they are corrected if it is known to be later. l may be nil.
// noted is its ErasedBefore in the backup.
func (s *Store) placeAfterErasure(l *Limit, in *crdt.Entry, noted crdt.Instant) bool {
	const ms = crdt.Instant(time.Millisecond)
	b := &in.Bucket
	e := s.Erasure(in.Limit, string(in.Key))
	erased := e.Clock[in.Policy]
	if l != nil {
		e = l.Erasure(string(in.Key))
		erased = e.Clock[l.Policy]
	}
	if erased == 0 && noted > 0 {
		erased = beforeOurClock - 1 // the tombstone cannot be found without the names that the limit's keys had
	}
	if erased < beforeOurClock || noted/ms == erased/ms || noted > 0 && noted/ms == e.Steady/ms {
		b.Mark, b.Touched = max(b.Mark, erased), max(b.Touched, erased)
	}
	switch {
	case b.Touched < erased:
		return l == nil // without the limit, place decides
	case l != nil && l.Strict:
		b.Mark, b.Touched = max(b.Mark, e.Steady), max(b.Touched, e.Steady)
	case l == nil && noted > 0:
		b.NoteErasure(e.Clock[in.Policy]) // in case the limit returns as a strict one
	}
	return true
}

// reconcile replaces a bucket from a backup by the one that has to be merged, as the live bucket may have another history. The result only
// adds to the live bucket, so takes that come meanwhile still count.
func (c *Collection) reconcile(l *Limit, in *crdt.Entry, made time.Time, owed crdt.Owed) {
	backup, b := &in.Bucket, c.store.Open(l.For(keyOf(in)), keyOf(in), Find)
	defer b.Close()
	l, live := b.Limit, crdt.Bucket{Gen: windowOf(backup)}
	found := b.Bucket != nil && !l.Expired(b.Bucket, l.Reading()) && !b.IsErased()
	if found {
		live = b.Clone()
		live.Advance(&l.Definition, l.Reading())
	}
	switch {
	case !backup.WithinBounds(l.Window != crdt.NoWindow, maxStrictReading): // load drops it
	case l.Window != crdt.NoWindow:
		c.restoreQuota(&live, in, made, owed)
	case found && isLocks(l):
		*backup = restoredLock(l, live, backup)
	case found:
		*backup = restoredTokens(l, live, backup, made)
		fallthrough
	default:
		backup.Forgive(max(live.Used(), backup.Used()-owed.Ended))
	}
}

// restoreQuota is reconcile for a quota.
func (c *Collection) restoreQuota(live *crdt.Bucket, in *crdt.Entry, made time.Time, owed crdt.Owed) {
	if c.Joined != nil && live.HasHistoryOf(&in.Bucket) {
		c.Joined(in.Limit, keyOf(in))
	}
	in.Bucket = live.RestoredLess(&in.Bucket, made, owed)
}

// restoredTokens is crdt.Bucket.Restored for a token bucket. If each copy has takes that the other lacks, each has refilled for its own, and a
// join would keep only one refill. So the bucket gets what is still used of the new takes, as far as that makes no debt.
func restoredTokens(l *Limit, live crdt.Bucket, backup *crdt.Bucket, made time.Time) crdt.Bucket {
	if backup.Gen < live.Gen {
		return live
	}
	backup.KeepNewestCells(takenOnlyIn(backup, &live), made)
	replaces := backup.Gen > live.Gen
	backup.Gen = live.Gen // a later generation would drop the live takes
	next := live.Clone()
	if learnt, lacks := next.PNCounter.Join(&backup.PNCounter, math.MaxInt); !replaces && (!learnt || !lacks) {
		next.Join(backup)
		return next
	}
	added := min(backup.Used(), max(0, crdt.Milli(live.Value()-next.Value())))
	next.Forgive(max(live.Used(), min(l.Capacity, live.Used()+added)))
	next.Touched = max(live.Touched, backup.Touched)
	next.CopyCells(backup)
	return next
}

// takenOnlyIn returns how much of the takes in a backup the live bucket does not have.
func takenOnlyIn(backup, live *crdt.Bucket) (taken crdt.Milli) {
	for _, s := range backup.Slots() {
		known, _ := live.Slot(s.SlotID)
		taken += crdt.Milli(max(0, s.N-s.P-(known.N-known.P)))
	}
	if backup.Gen > live.Gen { // compaction has removed slots, so their takes are only in the cells
		taken = max(taken, backup.InWindow()-live.InWindow())
	}
	return taken
}

// restoredLock is crdt.Bucket.Restored for a lockout, whose end is a reading of the clock that it was made on. A live lockout stays as it is, and
// so does one that was reset after the backup's had begun. Live steps stay too, unless the backup's lockout applies and has more.
func restoredLock(l *Limit, live crdt.Bucket, backup *crdt.Bucket) crdt.Bucket {
	r := l.Reading()
	left := backup.LockedFor(&l.Definition, r)
	applies := left > 0 && live.LockedFor(&l.Definition, r) == 0 && backup.Touched > live.Touched
	if applies {
		live.Lock(&l.Definition, r, left)
	}
	ours, _ := live.Steps(r)
	if steps, remembered := backup.Steps(r); steps > 0 && (applies || !live.HasSteps()) {
		live.SetSteps(r, max(steps, ours), remembered)
	}
	return live
}

// catchUp refills a bucket from a backup up to a reading of the backup's clock, and tells whether it is still needed. That has to precede the
// change of clocks: this cluster may be younger than the backup, and its readings cannot express earlier times.
func catchUp(l *Limit, in *crdt.Entry, r crdt.Instant) bool {
	if l.Window != crdt.NoWindow || l.Stale(&in.Bucket) {
		return true // load finds its window
	}
	l = l.For(string(in.Key))
	l.EndOverrides(string(in.Key), &in.Bucket, r)
	in.Bucket.Advance(&l.Definition, r)
	return !l.Expired(&in.Bucket, r)
}

// Count decodes a batch that Save made, and adds its buckets to a count by the name of their limit.
func (c *Collection) Count(batch []byte, byLimit map[string]int) error {
	return eachEntry(&c.loader, batch, func(in *crdt.Entry) {
		if !limit.IsLocksName(in.Limit) {
			byLimit[in.Limit]++
		}
	})
}
