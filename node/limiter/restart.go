package limiter

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// A restart with an edited file must give the same result as a reload followed by a restart. So a starting node compares the limits of its previous
// run with the active ones, and puts on the shelf what a reload would have set aside or adapted. Begin, which knows the customers' plans, does
// the rest.

// previousRun returns the edit since the previous run, or else the last edit of that run. It returns nil if that is unknown or the node has caught up.
func (n *Limiter) previousRun(force *limit.InForce) *edit {
	if n.caughtUp.Load() || n.cfg.Previous == nil {
		return nil
	}
	known := n.sinceLastRun.Load()
	if known != nil && known.next == force {
		return known
	}
	set, before := n.cfg.Previous()
	appliedAs := uint64(0)
	if set != nil && before != nil && before.Edition.Number < set.Edition.Number && set.Same(force.Set) {
		set, appliedAs = before, set.Edition.Number
	}
	if set == nil {
		return nil
	}
	scratch := limit.Registry{Refill: n.refill, Time: &n.clock, Customers: n.cfg.Customers, NewSlots: func() {}}
	old, err := scratch.Apply(set, new(limit.InForce))
	if err != nil {
		return nil
	}
	known = newEdit(old, force)
	known.appliedAs = appliedAs
	n.sinceLastRun.Store(known)
	return known
}

// sortStored decides where a stored bucket goes. It shelves the bucket if that is needed, and returns the limit that holds it, or nil. made and of
// are the time and the edition of its batch.
func (n *Limiter) sortStored(in *crdt.Entry, made time.Time, of crdt.Edition) *Limit {
	force := n.force.Load()
	if slices.ContainsFunc(in.Bucket.Slots(), isNote) {
		if a := readAside(in); a.since != 0 {
			return n.sortNoted(force, a)
		}
	}
	to := holder(force, in.Limit, in.Policy, in.Bucket.Gen)
	var was *Limit
	keepCopy, e := false, n.previousRun(force)
	if e != nil && e.appliedAs != 0 && of.Number >= e.appliedAs {
		e = nil // the batch was saved after the edit
	}
	if e != nil && (of != force.Set.Edition || to == nil) {
		was = holder(e.old, in.Limit, in.Policy, in.Bucket.Gen)
	}
	if was != nil && !isOutdated(was, in.Key) { // otherwise it is from the first release, and recount moves it
		to, keepCopy = e.destination(was, string(in.Key), in.Bucket.Gen)
		keepCopy = keepCopy || to != nil && !limit.IsLocksName(in.Limit) && to.Differs(was) && in.Bucket.Used() > 0 // Begin forgives what the edit makes a debt
	}
	hasEnded := func(f *limit.InForce) bool {
		l := f.Find(in.Limit)
		return l != nil && l.HeldAt(in.Bucket.Gen, made)
	}
	switch {
	case keepCopy || to == nil && (was != nil || !hasEnded(force) && (e == nil || !hasEnded(e.old))):
		a := readAside(in)
		if was != nil && e.appliedAs == 0 {
			a.stoppedAt = was.Reading()
		} else if n.caughtUp.Load() {
			n.writeNote(a, nil, nil)
		}
		n.shelve(a)
	case to == nil:
		n.outlast(readAside(in))
	}
	return to
}

// isFromBeforeEdit reports whether a starting node must ignore a bucket from a peer with older limits: a lockout that its own edit sets aside.
func (n *Limiter) isFromBeforeEdit(force *limit.InForce, in *crdt.Entry) bool {
	if !limit.IsLocksName(in.Limit) {
		return false
	}
	e := n.previousRun(force)
	return e != nil && e.oldOwners[in.Limit] != nil && !continues(e.oldOwners[in.Limit], e.nextOwners[in.Limit])
}

// sortNoted is sortStored for a bucket that was set aside before.
func (n *Limiter) sortNoted(force *limit.InForce, a *asideBucket) *Limit {
	if n.caughtUp.Load() { // it may come from a backup, and then no store has it
		defer n.changed.note(1 << a.segment())
	}
	to := holderOf(force, a)
	switch {
	case n.hasLapsed(a):
		n.noteLapse(a)
		return nil
	case a.window != 0 && n.isOld(a) && !n.caughtUp.Load(): // only a top-up keeps it, and those may be yet to come
		n.keepOnShelf(a)
		return nil
	case a.window != 0 && to != nil && a.until <= keptUntil(to):
		n.changed.note(1 << a.segment()) // to be stored without the note
	case a.window != 0:
		n.keepOnShelf(a)
	case n.bringBack(force, lockOwnerOf(force, a.limit), a) && n.caughtUp.Load():
		return nil
	default:
		n.keepOnShelf(a)
		return nil
	}
	return to
}

// lockOwnerOf is one entry of lockOwners.
func lockOwnerOf(f *limit.InForce, name string) *Limit {
	if !limit.IsLocksName(name) {
		return nil
	}
	return lockOwners(f)[name]
}

// finishAtOnce is the largest shelf for which Begin calls finishEditsOfRestart itself, as it runs on the goroutine that refills.
const finishAtOnce = 10_000

// finishEditsOfRestart writes the notes of the buckets that were shelved during the start, and brings back those that have a holder.
func (n *Limiter) finishEditsOfRestart(e *edit) {
	n.mu.Lock()
	defer n.mu.Unlock()
	force := n.force.Load()
	for a := range n.aside.all {
		if n.isAsideErased(force, a) {
			n.aside.remove(a)
			n.changed.note(1 << a.segment())
			continue
		}
		if a.since == afterItsWindow && holderOf(force, a) == nil {
			n.aside.remove(a)
			n.outlast(new(*a))
			continue
		}
		if a.since != 0 {
			if to := holderOf(force, a); to != nil && a.window != 0 && n.isOld(a) && !n.hasLapsed(a) {
				n.keep(to.For(a.key), &crdt.Entry{Limit: a.limit, Key: []byte(a.key), Bucket: a.Clone()}, true)
				n.leaveShelf(a, to)
			}
			continue
		}
		n.aside.remove(a)
		noted := *a
		if e == nil {
			n.writeNote(&noted, nil, nil)
		} else {
			was := holder(e.old, a.limit, a.policy, a.Gen)
			if was != nil && a.window == 0 { // the stored copy lacks the refill since its last change
				noted.Bucket = a.Clone()
				noted.Advance(&was.For(a.key).Definition, a.stoppedAt)
			}
			n.writeNote(&noted, was, e.oldOwners[a.limit])
		}
		n.shelve(&noted)
	}
	n.bringBackOthers(force)
}
