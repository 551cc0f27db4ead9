package limiter

import (
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/limit"
)

// This file puts buckets on the shelf, and decides how long they stay there.

// setAside copies a bucket of was to the shelf, unless nothing of it could count again. owner is the limit whose lockout it is, or nil.
func (n *Limiter) setAside(b row, was, owner *Limit) {
	if was.Stale(&b.Bucket) || owner == nil && limit.IsLocksName(was.Name) { // the edit that removed its owner has set it aside
		return
	}
	n.noteErasure(b.entry)
	a := &asideBucket{asideID: asideID{limit: was.Name, key: b.key, window: windowOf(&b.Bucket), policy: was.Policy}, Bucket: b.Clone()}
	if a.window == 0 {
		n.endOverrides(was, a.key, &a.Bucket)
		a.Advance(&was.For(a.key).Definition, was.Reading())
	}
	steps, _ := a.Steps(was.Reading())
	if n.writeNote(a, was, owner); a.window != 0 || a.Used() > 0 || steps > 0 {
		n.shelve(a)
	}
}

// writeNote records that a bucket is set aside from now on. was and owner are as for setAside, and both nil if they are unknown.
func (n *Limiter) writeNote(a *asideBucket, was, owner *Limit) {
	now := n.Now()
	if a.since, a.was = now.UnixMilli(), was; was != nil {
		a.keyNames = hashOfKeyNames(was)
	}
	switch {
	case was == nil:
	case a.window != 0:
		a.until = max(a.until, keptUntil(was))
	case owner != nil:
		_, remembered := a.Steps(was.Reading())
		a.meaning, a.until = meaningOf(owner), now.Add(max(remembered, a.LockedFor(&was.Definition, was.Reading()))).UnixMilli()
	default:
		own := was.For(a.key)
		a.capacity, a.until = int64(own.Capacity)+1, now.Add(min(asideFor, own.Rate.Time(a.Used()))+time.Minute).UnixMilli()
	}
}

// hashOfKeyNames is stored, and is never 0.
func hashOfKeyNames(l *Limit) int64 {
	return int64(uint32(xxhash.Sum64String(strings.ToLower(strings.Join(l.Keys, "|")))) | 1)
}

// afterItsWindow stands for the times in the note of a bucket that only its top-up keeps.
const afterItsWindow = 1

// outlast is called for a quota's bucket whose window has ended. A longer window with the same start would bring back its top-ups, so the usage
// is kept for as long as those are. It is kept as well if such a window is set aside. A starting node keeps all, and decides again
// when it has loaded its data. a may share its slots with the table.
func (n *Limiter) outlast(a *asideBucket) {
	n.changed.note(1 << a.segment()) // or a stored copy would come back under such a window, but only after a restart
	note, wanted := n.aside.noteOfWindow(a.limit, a.window)
	if a.asideNote = note; !wanted || n.isOld(a) {
		if a.asideNote = (asideNote{since: afterItsWindow, until: afterItsWindow}); n.caughtUp.Load() && !n.hasGrant(a) {
			return
		}
	}
	a.Bucket = a.Clone()
	n.keepOnShelf(a)
}

// outlastToppedUp calls outlast for the keys with a top-up, in each quota that is about to start a window and keeps no previous one. A sweep
// would come too late for these: the first take in the new window overwrites the bucket.
func (n *Limiter) outlastToppedUp(old, next *limit.InForce) {
	if next == old || n.registry.Customers == nil {
		return
	}
	for _, l := range old.All {
		if l.Window == crdt.NoWindow || l.Previous() != nil || next.Find(l.Name).First == l.First {
			continue
		}
		for _, key := range n.registry.Customers.GrantedKeys(l.Name, l.First) {
			b := n.table.find(l, key)
			if b.entry != nil && windowOf(&b.Bucket) == l.First {
				n.outlast(&asideBucket{asideID: asideID{limit: l.Name, key: key, window: l.First, policy: l.Policy}, Bucket: b.Bucket})
			}
			b.unlock()
		}
	}
}

// shelve is keepOnShelf for a bucket that the stores do not have in this form.
func (n *Limiter) shelve(a *asideBucket) {
	n.keepOnShelf(a)
	n.changed.note(1 << a.segment())
}

// keepOnShelf adds a bucket to the shelf, or counts its loss. A starting node may not know the top-ups yet, and keeps all quotas that it has stored.
func (n *Limiter) keepOnShelf(a *asideBucket) {
	if !n.aside.add(a, n.hasGrant(a) || a.window != 0 && !n.caughtUp.Load()) && a.Used() > 0 {
		n.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", a.limit)
	}
}

func (n *Limiter) hasGrant(a *asideBucket) bool {
	return a.window != 0 && n.registry.Customers != nil && n.registry.Customers.Granted(a.limit, a.key, a.window) > 0
}

// isOver reports whether the limit that held a bucket would have forgotten it by now.
func (n *Limiter) isOver(a *asideBucket) bool { return a.until != 0 && n.Now().UnixMilli() >= a.until }

// isOld reports whether only a top-up can still keep a bucket. One of a window that is over applies again under a longer window with that start.
func (n *Limiter) isOld(a *asideBucket) bool {
	return a.since != 0 && (n.isOver(a) || n.Now().UnixMilli()-a.since > asideFor.Milliseconds())
}

// hasLapsed reports whether a bucket has been set aside for too long to come back. Usage stays for as long as its top-up, which would otherwise
// be spent twice.
func (n *Limiter) hasLapsed(a *asideBucket) bool {
	return a.window == 0 && n.isOver(a) || n.isOld(a) && n.caughtUp.Load() && !n.hasGrant(a)
}

// sweepAside drops the buckets of one segment that have lapsed.
func (n *Limiter) sweepAside(segment int) {
	if !n.KnowsTime() {
		return
	}
	n.aside.forgetWindows(n.Now().UnixMilli())
	for _, a := range n.aside.list(segment) {
		if n.hasLapsed(a) {
			n.aside.remove(a)
			n.noteLapse(a)
		}
	}
}

// noteLapse counts the loss of a bucket that still had usage, and has its segment stored without it.
func (n *Limiter) noteLapse(a *asideBucket) {
	if !n.isOver(a) && a.Used()+a.ToppedUp() > 0 {
		n.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", a.limit)
	}
	n.changed.note(1 << a.segment())
}

// KeepsWindow reports whether the usage of a quota's window is active or set aside. Its top-ups must not expire before that usage.
func (n *Limiter) KeepsWindow(name string, window uint32) bool {
	_, isAside := n.aside.noteOfWindow(name, window)
	l := n.Find(name)
	return isAside || l != nil && l.Holding(window) != nil
}
