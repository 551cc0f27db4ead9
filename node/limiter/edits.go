package limiter

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// Which limit holds a bucket follows from the bucket alone, so a reload and a restart come to the same result:
//
//	a quota's bucket   its name and the start of its window. Top-ups go by the same two, so they stay with the usage
//	a token bucket     its name and its on_partition, which is its refill clock
//	a lockout          its name, for as long as the usage continues; then the meaning of that usage
//
// An edit sets aside what no limit holds any more, and brings back what one holds again. See aside.go.

// holder returns the limit of a set that holds a bucket, or nil.
func holder(f *limit.InForce, name string, policy crdt.Policy, gen uint32) *Limit {
	l := f.Of(name, policy)
	if l == nil || l.InFlight {
		return nil
	}
	return l.Holding(gen)
}

// holderOf is holder for a bucket on the shelf. Its key must be one that the limit can build: with hash: true, say, raw keys are set aside.
func holderOf(f *limit.InForce, a *asideBucket) *Limit {
	if l := holder(f, a.limit, a.policy, a.Gen); l != nil && !isOutdated(l, []byte(a.key)) {
		return l
	}
	return nil
}

// meaningOf identifies what a limit's usage means: its kind, and its window or its refill clock. It is stored, and is never 0.
func meaningOf(l *Limit) uint32 {
	text := "refills " + l.Policy.String()
	switch {
	case l.InFlight:
		text = "in flight"
	case l.Window != crdt.NoWindow:
		text = fmt.Sprint(l.Interval(), " ", l.Window.Starts(), " ", l.Zone)
	}
	return uint32(xxhash.Sum64String(text)) | 1
}

// continues reports whether the present usage of a limit still counts after an edit. l may be nil.
func continues(was, l *Limit) bool {
	return l != nil && (meaningOf(was) == meaningOf(l) || was.Window != crdt.NoWindow && l.Window != crdt.NoWindow && was.First == l.First)
}

// sameHolders reports whether an edit leaves all buckets and lockouts of a limit where they are. Either may be nil.
func sameHolders(was, l *Limit) bool {
	return was != nil && l != nil && meaningOf(was) == meaningOf(l) && slices.Equal(was.Places, l.Places) && was.Sized() == l.Sized() &&
		(was.Locks == nil) == (l.Locks == nil) && (was.Locks == nil || was.Policy == l.Policy)
}

// lockOwners returns the limits of a set that have a lockout, by the name of their Locks.
func lockOwners(f *limit.InForce) map[string]*Limit {
	owners := map[string]*Limit{}
	for _, l := range f.All {
		if l.Locks != nil {
			owners[l.Locks.Name] = l
		}
	}
	return owners
}

// edit is a change from one set of limits to another.
type edit struct {
	old, next             *limit.InForce
	oldOwners, nextOwners map[string]*Limit // see lockOwners

	// An earlier run has applied the edit with this version, and may have crashed before its next snapshot. 0: this run applies it.
	appliedAs uint64
}

func newEdit(old, next *limit.InForce) *edit {
	return &edit{old: old, next: next, oldOwners: lockOwners(old), nextOwners: lockOwners(next)}
}

// destination returns the limit that holds a bucket of was after the edit, or nil. keepCopy says that the bucket has to be set aside all the same,
// because that limit would forget it sooner.
func (e *edit) destination(was *Limit, key string, gen uint32) (to *Limit, keepCopy bool) {
	if owner := e.oldOwners[was.Name]; owner != nil && !continues(owner, e.nextOwners[was.Name]) {
		return nil, false
	}
	to = holderOf(e.next, &asideBucket{asideID: asideID{limit: was.Name, key: key, policy: was.Policy}, Bucket: crdt.Bucket{Gen: gen}})
	return to, to != nil && to.Window != crdt.NoWindow && keptUntil(was) > keptUntil(to)
}

// keptUntil returns a time, in Unix milliseconds, after which a quota has forgotten the buckets of the window that l stands for.
func keptUntil(l *Limit) int64 {
	until := l.End()
	if !l.IsPresent() || l.Previous() != nil { // they are reported during the next window, which may be a longer month
		until = until.Add(l.Period() + l.Period()/7)
	}
	return until.UnixMilli()
}

// changedNames returns the names of the buckets that an edit may move.
func (e *edit) changedNames() map[string]bool {
	changed := map[string]bool{}
	for _, l := range slices.Concat(e.old.All, e.next.All) {
		if !sameHolders(e.old.Find(l.Name), e.next.Find(l.Name)) {
			if changed[l.Name] = true; l.Locks != nil {
				changed[l.Locks.Name] = true
			}
		}
	}
	return changed
}

// putEditInForce activates new limits, and moves the buckets that they hold in another way. Takes go on meanwhile: a new window has an ID that the
// old limit does not use, and has all its buckets before it is activated. Caller holds mu.
func (n *Limiter) putEditInForce(old, next *limit.InForce) {
	n.noteErasuresBeforeStrict(old, next)
	e := newEdit(old, next)
	changed := e.changedNames()
	if len(changed) == 0 || old.Set == nil {
		n.putInForce(next)
		return
	}
	n.editing.Store(true)
	defer n.editing.Store(false)
	eachChanged := func(visit func(b row, was *Limit)) {
		n.table.walk(false, func(b row) {
			if was := old.At(b.limit); was != nil && changed[was.Name] && !was.Removed {
				visit(b, was)
			}
		})
	}
	eachReturning := func(visit func(a *asideBucket, to *Limit)) {
		for a := range n.aside.all {
			if to := holderOf(next, a); to != nil && a.window != 0 && changed[a.limit] && !n.hasLapsed(a) {
				visit(a, to)
			}
		}
	}

	eachChanged(func(b row, was *Limit) {
		if to, _ := e.destination(was, b.key, b.Gen); to != nil && to.IsPresent() && to.ID != b.limit {
			n.insert(b.shard, to, b.key, new(b.Clone()))
		}
	})
	eachReturning(func(a *asideBucket, to *Limit) {
		if to.IsPresent() {
			n.insertFromShelf(to, a)
		}
	})
	n.putInForce(next)

	eachChanged(func(b row, was *Limit) { n.move(e, b, was) })
	n.table.walk(false, func(b row) { // a quick revert finds buckets that no sweep has retired, and peers may lack their last takes
		if was, l := old.At(b.limit), next.At(b.limit); was != nil && was.Removed && !l.Removed {
			b.touch(dirtyBucket)
			n.changed.note(b.segmentBit())
		}
	})
	eachReturning(func(a *asideBucket, to *Limit) {
		n.insertFromShelf(to, a) // again, as gossip has ignored it so far
		n.leaveShelf(a, to)
	})
	n.bringBackOthers(next)
}

// move applies an edit that is active to one bucket of the old limits.
func (n *Limiter) move(e *edit, b row, was *Limit) {
	now := e.next.At(b.limit)
	if !now.Removed && was.Stale(&b.Bucket) {
		return // it belongs to the new limit already, or to no limit
	}
	to, keepCopy := e.destination(was, b.key, b.Gen)
	if to == nil || keepCopy {
		n.setAside(b, was, e.oldOwners[was.Name])
	}
	if to != nil && to.ID != b.limit && !was.Stale(&b.Bucket) {
		n.insert(b.shard, to, b.key, new(b.Clone()))
	}
	stays := to != nil && to.ID == b.limit && !n.isErased(to.Erasure(b.key), to, &b.Bucket) // its key may have other names now
	if !stays && (!now.Removed || limit.IsLocksName(was.Name)) {                            // otherwise it stays until the next sweep, for the requests that are under way
		n.erase(b, was)
	}
}

// retire removes a bucket whose ID no active limit has. A request that was under way at the edit may have changed it since.
func (n *Limiter) retire(force *limit.InForce, b row) {
	was := knownLimitOf(force, b.entry)
	to := holderOf(force, &asideBucket{asideID: asideID{limit: was.Name, key: b.key, policy: was.Policy}, Bucket: crdt.Bucket{Gen: b.Gen}})
	if to == nil || to.Window == crdt.NoWindow {
		n.setAside(b, was, nil)
	} else if !was.Stale(&b.Bucket) {
		n.insert(b.shard, to, b.key, new(b.Clone()))
	}
	n.erase(b, was)
}

// leaveShelf removes a quota's bucket that has come back, unless its new holder forgets it sooner than its former one would.
func (n *Limiter) leaveShelf(a *asideBucket, to *Limit) {
	if a.until <= keptUntil(to) {
		n.aside.remove(a)
	}
}

func (n *Limiter) insertFromShelf(to *Limit, a *asideBucket) {
	s := n.table.shard(n.table.hash(a.key))
	s.mu.Lock()
	defer s.mu.Unlock()
	n.insert(s, to, a.key, &a.Bucket)
}

// insert merges a quota's bucket into the table, and has it sent to peers: each node has set its own copy aside. Caller holds the lock of s,
// which is the key's shard.
func (n *Limiter) insert(s *shard, to *Limit, key string, in *crdt.Bucket) {
	hash := n.table.hash(key)
	n.changed.note(1 << to.Segment(key))
	b := s.find(hash, to.ID, key)
	if b.entry != nil && (b.Touched < in.ErasedBefore() || windowOf(&b.Bucket) != windowOf(in) && to.Stale(&b.Bucket)) {
		n.erase(b, to)
		b.entry = nil
	}
	switch {
	case n.isErased(to.Erasure(key), to, in):
		return
	case b.entry == nil:
		b = s.insert(hash, to, key, in.Clone())
	case in.Touched >= b.ErasedBefore():
		b.Join(in)
		s.mu.Forget()
	}
	if b.entry != nil {
		b.touch(dirtyBucket)
	}
}

// bringBackOthers returns token buckets and lockouts to the table. A starting node keeps them on the shelf as well, as it does not know yet which
// debts to forgive.
func (n *Limiter) bringBackOthers(f *limit.InForce) {
	owners := lockOwners(f)
	for a := range n.aside.all {
		if a.window == 0 && a.since != 0 && !n.hasLapsed(a) && n.bringBack(f, owners[a.limit], a) && n.caughtUp.Load() {
			n.aside.remove(a)
			n.changed.note(1 << a.segment())
		}
	}
}

// bringBack merges a token bucket or a lockout into the table, if a limit holds it. owner is the limit whose lockout it is, or nil.
func (n *Limiter) bringBack(f *limit.InForce, owner *Limit, a *asideBucket) bool {
	in := crdt.Entry{Limit: a.limit, Key: []byte(a.key), Bucket: a.Clone()}
	to := holderOf(f, a)
	switch {
	case owner != nil && !n.caughtUp.Load(): // a reset may be yet to come
		return false
	case owner != nil && (a.meaning != 0 && a.meaning != meaningOf(owner) || isOutdated(owner.Locks, in.Key)):
		return false
	case owner != nil && n.ResetAt(owner, a.key) > a.since: // while the limit had no lockout
		return true
	case owner != nil && to == nil && a.meaning != 0 && a.until != 0: // a quota with another on_partition: the rest runs on another clock
		if n.isAsideErased(f, a) {
			return true
		}
		to, in.Bucket = owner.Locks, movedLock(owner.Locks, &a.Bucket, time.UnixMilli(a.until).Sub(n.Now()))
	case to == nil:
		return false
	case owner == nil && n.caughtUp.Load():
		to = to.For(a.key)
		debt := crdt.Milli(0)
		if a.capacity > 0 {
			debt = max(0, a.Used()-crdt.Milli(a.capacity-1))
		}
		in.Bucket.Forgive(min(to.MostUsed(), to.Capacity+debt))
	}
	n.keep(to, &in, true)
	return true
}
