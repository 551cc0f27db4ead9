package store

import (
	"cmp"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// Restore merges a batch of a backup, possibly from another cluster. The parameter made is when the
// batch was saved, and theirs is what the refill clocks of that cluster would show now if they had
// kept running. This node does not adopt those values, because the jump would refill every bucket
// here. Instead, it converts the times in each bucket to this cluster's clocks.
func (c *Collection) Restore(batch []byte, made time.Time, theirs crdt.Readings) error {
	r := restoring{c, made, theirs, c.store.cfg.Refill.Readings()}
	c.store.isRestoring.Store(true)
	defer c.store.isRestoring.Store(false)
	return c.eachByShard(batch, func(in *crdt.Entry) {
		if l, ok := r.prepare(in); ok {
			r.merge(l, in)
		}
	})
}

// restoring is one call of Restore. In its methods, l is the active limit of a bucket, or nil.
type restoring struct {
	*Collection
	made         time.Time
	theirs, ours crdt.Readings
}

// prepare converts a bucket of the backup, and returns its limit and whether it is to be merged.
func (r *restoring) prepare(in *crdt.Entry) (*Limit, bool) {
	l := r.store.InForce().Of(in.Limit, in.Policy)
	if l != nil && l.Window == crdt.NoWindow && (l.InFlight || in.Bucket.IsQuota()) {
		l = nil // the limit is of another kind now, so the bucket is set aside, and must not be refilled
	}
	r.store.handOverCopy(in, r.loader.Edition, r.loader.Set)
	return l, !r.skips(l, in) && r.convert(l, in)
}

// skips reports whether a bucket of the backup is not restored at all.
func (r *restoring) skips(l *Limit, in *crdt.Entry) bool {
	// This compares times of day, because an erasure may be older than this cluster's refill clock.
	erasedSince := func(e ledger.Erasure) bool { return e.At > 0 && !r.made.After(e.At.Time()) }
	switch {
	case in.Taken != nil: // no backup has single slots
		return true
	case l == nil:
		return erasedSince(r.store.erasureOf(l, in))
	case l.Steps(): // the window is shorter than a minute, so it has usually ended, and the backup does not identify it
		return true
	}
	e := r.store.erasureOf(l, in)
	return erasedSince(e) || l.Strict && missedErasure(&in.Bucket, r.made, e)
}

// erasureOf returns the latest erasure of the customers of a backup's bucket. l may be nil.
func (s *Store) erasureOf(l *Limit, in *crdt.Entry) ledger.Erasure {
	switch {
	case !s.hasErased():
		return ledger.Erasure{}
	case l == nil:
		return s.ownersErasure(s.Erasure(in.Limit, keyOf(in)), &in.Bucket)
	}
	return s.ownersErasure(l.Erasure(keyOf(in)), &in.Bucket)
}

// convert moves a bucket to this cluster's refill clock. It returns false if the bucket has expired
// or was erased.
func (r *restoring) convert(l *Limit, in *crdt.Entry) bool {
	then, now := r.theirs[in.Policy], r.ours[in.Policy]
	if l != nil {
		now = r.ours[l.Policy]
		// Strict limits have a clock of their own, whose value at the time of the backup is the
		// bucket's Mark. A quota that records an erasure is converted by the ordinary refill clock
		// instead, because the erasure itself is converted that way.
		if l.Strict && (l.Window == crdt.NoWindow || in.Bucket.ErasedBefore() == 0) {
			then = in.Bucket.Mark + crdt.Instant(max(0, r.store.now().Sub(r.made)))
			now = l.Reading()
		}
		if !catchUp(l, in, then) {
			return false
		}
	}
	noted := in.Bucket.ErasedBefore()
	in.Bucket.Rebase(then, now)
	return r.store.reconcileErasure(l, in, noted)
}

// merge combines a converted bucket with the live one, which may be set aside.
func (r *restoring) merge(l *Limit, in *crdt.Entry) {
	if lineage := r.otherLineage(in); l != nil && lineage != 0 {
		aside := unpack(in)
		aside.variant = lineage
		r.store.describe(&aside, l, l.Reading())
		if r.store.check(in, in.Bucket.WithinBounds(false, maxStrictReading)) {
			r.store.receive(aside, fromStore)
		}
		return
	}
	var owed crdt.Owed
	if r.Owed != nil {
		owed = r.Owed(in.Limit, keyOf(in), &in.Bucket)
	}
	outdated := l != nil && isOutdated(l, keyOf(in)) // the key is in an old form because the limit's key setting was edited
	if l != nil && r.holds(l.Holding(in.Bucket.Gen), in) && !outdated {
		r.reconcile(l.Holding(in.Bucket.Gen), in, r.made, owed)
	} else {
		r.reconcileAside(in, owed)
	}
	if !outdated {
		r.load(in, r.made, r.ours, fromBackup)
		return
	}
	aside := unpack(in)
	aside.since = cmp.Or(aside.since, r.store.now().UnixMilli())
	r.store.receive(aside, fromStore)
}

// otherLineage returns the counter.Lineage that the limit of an active lockout has in the backup,
// if an edit from there to this cluster's limit would set the lockout aside. Otherwise it returns 0.
func (r *restoring) otherLineage(in *crdt.Entry) uint32 {
	owner := r.store.active.Load().owners[in.Limit]
	if owner == nil || r.loader.Set == nil || hasNote(in) {
		return 0
	}
	was := r.loader.Set.Find(owner.Name)
	if was == nil || counter.Lineage(was) == counter.Lineage(&owner.Definition) {
		return 0
	}
	if window := counter.WindowAt(was, r.made); window != 0 && window == counter.WindowAt(&owner.Definition, r.made) {
		return 0
	}
	return counter.Lineage(was)
}

// holds reports whether a bucket counts in l, which may be nil. One that an edit has set aside does
// so only if that edit has been reverted.
func (r *restoring) holds(l *Limit, in *crdt.Entry) bool {
	if l == nil || !hasNote(in) {
		return l != nil
	}
	aside := unpack(new(*in))
	return aside.since == 0 || r.store.claimant(r.store.active.Load(), &aside) != nil
}

// reconcileAside is reconcile for a bucket that no active limit holds.
func (r *restoring) reconcileAside(in *crdt.Entry, owed crdt.Owed) {
	live := r.store.OpenAside(in.Limit, windowOf(&in.Bucket), keyOf(in), nil)
	defer live.Close()
	if live.Bucket != nil {
		r.restoreQuota(live.Bucket, in, r.made, owed)
	} else if owed != (crdt.Owed{}) {
		in.Bucket = (&crdt.Bucket{Gen: windowOf(&in.Bucket)}).Restored(&in.Bucket, r.made, owed)
	}
}

// missedErasure reports whether a strict bucket in a backup was last used before an erasure that
// the backup's node had not received. The strict clock runs at real time, and showed b.Mark when
// the backup was made, so the last use was b.Mark-b.Touched before that.
func missedErasure(b *crdt.Bucket, made time.Time, e ledger.Erasure) bool {
	return e.At > 0 && b.ErasedBefore() == 0 && made.Add(-time.Duration(b.Mark-b.Touched)).Before(e.At.Time())
}

// A restored erasure that is older than this cluster's refill clock gets a clock value below
// beforeOurClock. See plan.Records.Restore.
const beforeOurClock = crdt.Instant(100 * time.Millisecond)

// reconcileErasure reports whether a bucket may be restored although its customer was erased before
// the backup was made. The backup's node may have missed the erasure, and then the bucket holds
// usage that should be gone. The bucket's converted times are only estimates, so if it is known to
// be from after the erasure, they are raised to the time of the erasure. The parameter noted is the
// bucket's ErasedBefore in the backup. l may be nil.
func (s *Store) reconcileErasure(l *Limit, in *crdt.Entry, noted crdt.Instant) bool {
	const ms = crdt.Instant(time.Millisecond)
	b := &in.Bucket
	e := s.erasureOf(l, in)
	erased := e.Clock[in.Policy]
	if l != nil {
		erased = e.Clock[l.Policy]
	}
	if erased == 0 && noted > 0 {
		erased = beforeOurClock - 1 // the bucket records an erasure, which cannot be looked up without the limit's former key names
	}
	if erased < beforeOurClock || noted/ms == erased/ms || noted > 0 && noted/ms == e.Steady/ms {
		b.Mark, b.Touched = max(b.Mark, erased), max(b.Touched, erased)
	}
	switch {
	case b.Touched < erased:
		return l == nil // if the limit is gone, Store.applyFate decides whether the bucket is erased
	case l != nil && l.Strict:
		b.Mark, b.Touched = max(b.Mark, e.Steady), max(b.Touched, e.Steady)
	case l == nil && noted > 0:
		b.NoteErasure(e.Clock[in.Policy]) // a revert may make the limit strict, and a strict bucket has to record the erasure itself
	}
	return true
}

// reconcile rewrites a bucket from a backup so that it can be merged with the live bucket, whose
// slots may have developed independently. The result only adds to the live bucket, so takes that
// happen before the merge still count.
func (c *Collection) reconcile(l *Limit, in *crdt.Entry, made time.Time, owed crdt.Owed) {
	backup, b := &in.Bucket, c.store.Open(l.For(keyOf(in)), keyOf(in), Find)
	defer b.Close()
	l, live := b.Limit, crdt.Bucket{Gen: windowOf(backup)}
	found := b.Bucket != nil && !l.Expired(b.Bucket, l.Reading()) && !b.IsErased()
	if found {
		live = b.Clone()
		live.Advance(&l.Definition, l.Reading())
	} else {
		live.MoveInto(c.newSlots[:])
	}
	switch {
	case !backup.WithinBounds(l.Window != crdt.NoWindow, maxStrictReading): // the bucket is invalid, and Collection.load drops it
	case l.Window != crdt.NoWindow:
		c.restoreQuota(&live, in, made, owed)
	case isLocks(l) && (found || !hasNote(in)): // a change would void the note of a lockout that an edit has set aside
		*backup = crdt.RestoredLock(&live, backup, made, l.Reading())
	case found:
		*backup = restoredTokens(l, live, backup)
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
	in.Bucket = live.Restored(&in.Bucket, made, owed)
}

// restoredTokens is like crdt.Bucket.Restored, for a token bucket. If each copy has takes that the
// other lacks, a plain merge would count all takes but only one copy's refill, and so overstate the
// usage. Instead, the result adds only the backup's takes that have not been refilled yet, and only
// up to the capacity.
func restoredTokens(l *Limit, live crdt.Bucket, backup *crdt.Bucket) crdt.Bucket {
	live.CopyCells(backup) // a sliding window counts by the time of day, so its counts can always be merged
	if backup.Gen < live.Gen {
		return live
	}
	replaces := backup.Gen > live.Gen
	backup.Gen = live.Gen // a later generation would drop the live takes
	next := live.Clone()
	learnt, lacks := next.PNCounter.Join(&backup.PNCounter, math.MaxInt)
	if !replaces && !learnt && lacks { // the backup is an earlier state, and has been refilled even for the time in which a credit had made this one full
		return live
	}
	if !replaces && (!learnt || !lacks) { // one copy has all takes of the other
		next.Join(backup)
		return next
	}
	added := min(backup.Used(), max(0, crdt.Milli(live.Value()-next.Value())))
	kept := live.Used()
	if !replaces && backup.ResetAt() > live.ResetAt() && sharesTakes(&live, backup) { // the reset has cleared what earlier backups have added
		kept = min(kept, max(0, crdt.Milli(backup.Value()-next.Value())))
	}
	next.Forgive(max(kept, min(l.Capacity, kept+added)))
	next.Touched = max(live.Touched, backup.Touched)
	return next
}

// catchUp refills a bucket from a backup up to a reading of the backup's clock, and reports whether
// it is still needed. That has to precede the change of clocks: this cluster may be younger than
// the backup, and its readings cannot express earlier times.
func catchUp(l *Limit, in *crdt.Entry, r crdt.Instant) bool {
	if l.Window != crdt.NoWindow || l.Stale(&in.Bucket) {
		return true // a quota does not refill, and Collection.load checks whether its window has ended
	}
	l = l.For(string(in.Key))
	l.EndOverrides(string(in.Key), &in.Bucket, r)
	in.Bucket.Advance(&l.Definition, r)
	return !l.Expired(&in.Bucket, r)
}

// Contents describes the buckets of a backup.
type Contents struct {
	Buckets int
	Limits  *crdt.Set       // those of the backup's node; nil if no batch has them
	Unused  map[string]bool // the limits with buckets that counted in the backup, but would be set aside here
}

// inspect adds a bucket of the batch that c.loader has open to the contents.
func (c *Collection) inspect(in *crdt.Entry, all *Contents) {
	if limit.IsLocksName(in.Limit) {
		return
	}
	all.Buckets++
	all.Limits = cmp.Or(c.loader.Set, all.Limits)
	if !hasNote(in) && !c.store.countsHere(in, all.Limits) {
		all.Unused[in.Limit] = true
	}
}

// countsHere reports whether the active limits would use a bucket, unless its window has ended. The
// parameter theirs has the limits under which it was saved, and may be nil.
func (s *Store) countsHere(in *crdt.Entry, theirs *crdt.Set) bool {
	l := s.InForce().Find(in.Limit)
	switch {
	case l == nil:
		return false
	case !in.Bucket.IsQuota(): // any difference ends with the refill
		return true
	case l.Holding(in.Bucket.Gen) != nil:
		return !isOutdated(l, keyOf(in))
	case theirs == nil || theirs.Find(in.Limit) == nil:
		return isQuota(l)
	}
	return counter.Lineage(theirs.Find(in.Limit)) == counter.Lineage(&l.Definition)
}
