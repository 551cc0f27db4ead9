package limiter

import (
	"fmt"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
)

// Restore merges a batch that Save made at a time, maybe in another cluster. theirs is what the refill clock of that cluster would read now, had it
// run on since. That clock is not imported: a jump would refill every bucket here.
func (b *Buckets) Restore(batch []byte, made time.Time, theirs crdt.Readings) error {
	ours := b.n.refill.Readings()
	// An erasure may be older than this cluster's clock, and then load cannot tell what preceded it.
	erasedSince := func(e ledger.Erasure) bool { return e.At > 0 && !made.After(e.At.Time()) }
	return b.eachSaved(batch, func(in *crdt.Entry) {
		then, now := theirs[in.Policy], ours[in.Policy]
		l := b.n.force.Load().Of(in.Limit, in.Policy)
		if l != nil && l.Window == crdt.NoWindow && (l.InFlight || in.Bucket.IsQuota()) {
			l = nil // the bucket goes on the shelf, and must not be refilled
		}
		if l != nil {
			if l.Steps() {
				return // the backup does not say which step its clock showed, and the window has usually ended
			}
			if e := l.Erasure(string(in.Key)); erasedSince(e) || l.Strict && missedErasure(&in.Bucket, made, e) {
				return
			}
			// A strict limit has a clock of its own, up to which Save has refilled it. A quota that follows an erasure is converted like its tombstone.
			if now = ours[l.Policy]; l.Strict && (l.Window == crdt.NoWindow || in.Bucket.ErasedBefore() == 0) {
				then, now = in.Bucket.Mark+crdt.Instant(max(0, b.n.Now().Sub(made))), l.Reading()
			}
			if !catchUp(l, in, then) {
				return
			}
		} else if erasedSince(b.n.Erasure(in.Limit, string(in.Key))) {
			return
		}
		in.Bucket.Mark, in.Bucket.Touched = in.Bucket.Mark.Rebase(then, now), in.Bucket.Touched.Rebase(then, now)
		if !b.n.placeAfterErasure(l, in) {
			return
		}
		in.Bucket.RebaseSteps(then, now)
		outdated := l != nil && isOutdated(l, in.Key) // a backup is never from the first release, so the key setting was edited
		if l != nil && l.Holding(in.Bucket.Gen) != nil && !outdated {
			b.n.reconcile(l, in, made)
		} else if aside := b.n.aside.find(asideID{limit: in.Limit, key: string(in.Key), window: windowOf(&in.Bucket), policy: in.Policy}); aside != nil && aside.window != 0 {
			in.Bucket = aside.Restored(&in.Bucket, made)
		}
		if !outdated || in.Taken != nil {
			b.load(in, made, ours)
			return
		}
		a := readAside(in)
		if a.since == 0 {
			b.n.writeNote(a, nil, nil)
		}
		b.n.shelve(a)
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
func (n *Limiter) placeAfterErasure(l *Limit, in *crdt.Entry) bool {
	const ms = crdt.Instant(time.Millisecond)
	b, noted := &in.Bucket, in.Bucket.ErasedBefore()
	e := n.Erasure(in.Limit, string(in.Key))
	erased := e.Clock[in.Policy]
	if l != nil {
		e = l.Erasure(string(in.Key))
		erased = e.Clock[l.Policy]
	} else if erased == 0 && noted > 0 {
		erased = beforeOurClock - 1 // the tombstone cannot be found without the names of the limit's keys
	}
	if erased < beforeOurClock || noted/ms == erased/ms || noted > 0 && noted/ms == e.Steady/ms {
		b.Mark, b.Touched = max(b.Mark, erased), max(b.Touched, erased)
	}
	b.ForgetErasure()
	switch {
	case b.Touched < erased:
		return l == nil // without the limit, the shelf decides
	case l != nil && l.Strict:
		b.Mark, b.Touched = max(b.Mark, e.Steady), max(b.Touched, e.Steady)
	case l == nil && noted > 0:
		b.NoteErasure(e.Clock[in.Policy]) // in case the limit returns as a strict one
	}
	return true
}

// reconcile replaces a bucket from a backup by the one that has to be merged, as the live bucket may have another history. The result only
// adds to the live bucket, so takes that come meanwhile still count.
func (n *Limiter) reconcile(l *Limit, in *crdt.Entry, made time.Time) {
	backup, isLock := &in.Bucket, limit.IsLocksName(in.Limit)
	if l = l.Holding(backup.Gen); l == nil || in.Taken != nil || !backup.WithinBounds(l.Window != crdt.NoWindow, maxStrictReading) {
		return // load deals with these
	}
	l = l.For(string(in.Key))
	live, found := n.liveCopy(l, string(in.Key))
	switch first := backup.Gen - backup.Gen%crdt.Generations; {
	case l.Window != crdt.NoWindow:
		if !found || live.Gen/crdt.Generations != backup.Gen/crdt.Generations {
			live = crdt.Bucket{Gen: first}
		}
		*backup = live.Restored(backup, made)
	case !found:
	case isLock:
		*backup = restoredLock(l, live, backup)
	default:
		*backup = restoredTokens(l, live, backup)
	}
}

// liveCopy returns a copy of a key's bucket, refilled up to now, unless it has none that counts.
func (n *Limiter) liveCopy(l *Limit, key string) (live crdt.Bucket, found bool) {
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry == nil || l.Expired(&b.Bucket, l.Reading()) || n.isErased(l.Erasure(key), l, &b.Bucket) {
		return live, false
	}
	live = b.Clone()
	n.endOverrides(l, key, &live)
	live.Advance(&l.Definition, l.Reading())
	return live, true
}

// restoredTokens is crdt.Bucket.Restored for a token bucket. If each copy has takes that the other lacks, each has refilled for its own, and a
// join would keep only one refill. So the bucket gets what is still used of the new takes, as far as that makes no debt.
func restoredTokens(l *Limit, live crdt.Bucket, backup *crdt.Bucket) crdt.Bucket {
	if backup.Gen < live.Gen {
		return live
	}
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
	return next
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
func (b *Buckets) Count(batch []byte, byLimit map[string]int) error {
	return b.eachSaved(batch, func(in *crdt.Entry) {
		if !limit.IsLocksName(in.Limit) {
			byLimit[in.Limit]++
		}
	})
}

func (b *Buckets) eachSaved(batch []byte, visit func(*crdt.Entry)) error {
	if err := b.loader.Open(batch); err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	for {
		e, err := b.loader.Next()
		if err != nil {
			return fmt.Errorf("limiter: %w", err)
		}
		if e == nil {
			return nil
		}
		visit(e)
	}
}
