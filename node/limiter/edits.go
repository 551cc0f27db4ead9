package limiter

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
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
}

func newEdit(old, next *limit.InForce) *edit {
	return &edit{old, next, lockOwners(old), lockOwners(next)}
}

// destination returns the limit that holds a bucket of was after the edit, or nil. keepCopy says that the bucket has to be set aside all the same,
// because that limit would forget it sooner.
func (e *edit) destination(was *Limit, key string, gen uint32) (to *Limit, keepCopy bool) {
	if owner := e.oldOwners[was.Name]; limit.IsLocksName(was.Name) && (owner == nil || !continues(owner, e.nextOwners[was.Name])) {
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

// putEditInForce activates new limits, and moves the buckets that they hold in another way. Caller holds mu.
func (n *Limiter) putEditInForce(old, next *limit.InForce) {
	changed, removed := map[string]bool{}, false // by the names of buckets
	for _, l := range next.All {
		was := old.Find(l.Name)
		if sameHolders(was, l) {
			continue
		}
		for _, version := range []*Limit{was, l} {
			if version != nil {
				changed[version.Name] = true
			}
			if version != nil && version.Locks != nil {
				changed[version.Locks.Name] = true
			}
		}
	}
	for _, was := range old.All {
		removed = removed || next.Find(was.Name) == nil
	}
	e := newEdit(old, next)
	if len(changed) == 0 || old.Set == nil {
		n.putInForce(next)
	} else {
		n.moveBuckets(e, changed)
		n.bringBackOthers(next)
	}
	if removed { // the buckets stay until the next sweep, for the requests that are under way
		n.table.walk(false, func(b row) {
			if was := old.At(b.limit); was != nil && !was.Removed && next.At(b.limit).Removed {
				n.setAside(b, was, e.oldOwners[was.Name])
			}
		})
	}
}

// moveBuckets activates new limits while all takes wait: one that found a bucket of another window would reset it, and one that found none would
// spend a quota again.
func (n *Limiter) moveBuckets(e *edit, changed map[string]bool) {
	var returning, arriving []*asideBucket
	for a := range n.aside.all {
		if a.window != 0 && changed[a.limit] && holderOf(e.next, a) != nil && !n.hasLapsed(a) {
			returning = append(returning, a)
		}
	}
	const allShards = 1<<shards - 1
	n.table.lock(allShards)
	defer n.table.unlock(allShards)
	n.putInForce(e.next)
	changedIDs := make([]bool, 1<<16)
	for id := range changedIDs {
		was := e.old.At(uint16(id))
		changedIDs[id] = was != nil && changed[was.Name]
	}
	for i := range n.table.shards {
		s := &n.table.shards[i]
		for place := uint32(1); place < s.next; place++ {
			b := s.row(place)
			if !b.live() || !changedIDs[b.limit] {
				continue
			}
			was := e.old.At(b.limit)
			to, keepCopy := e.destination(was, b.key, b.Gen)
			if to == nil || keepCopy {
				n.setAside(b, was, e.oldOwners[was.Name])
			}
			if to != nil && to.ID == b.limit && !was.Stale(&b.Bucket) && !n.isErased(to.Erasure(b.key), to, &b.Bucket) { // its key may have other names now
				continue
			}
			if to != nil && !was.Stale(&b.Bucket) { // its place there may be taken by a bucket that has yet to move
				arriving = append(arriving, &asideBucket{asideID: asideID{limit: was.Name, key: b.key, policy: was.Policy}, Bucket: b.Clone()})
			}
			n.erase(b, was)
		}
	}
	for _, a := range arriving {
		n.insertLocked(holderOf(e.next, a), a)
	}
	for _, a := range returning {
		to := holderOf(e.next, a)
		n.insertLocked(to, a)
		n.leaveShelf(a, to)
	}
}

// leaveShelf removes a quota's bucket that has come back, unless its new holder forgets it sooner than its former one would.
func (n *Limiter) leaveShelf(a *asideBucket, to *Limit) {
	if a.until <= keptUntil(to) {
		n.aside.remove(a)
	}
}

// insertLocked merges a bucket into the table, and has it sent to peers: each node has set its own copy aside. Caller holds all shards' locks.
func (n *Limiter) insertLocked(to *Limit, a *asideBucket) {
	hash := n.table.hash(a.key)
	s := n.table.shard(hash)
	n.changed.note(1 << to.Segment(a.key))
	b := s.find(hash, to.ID, a.key)
	if b.entry != nil && b.Touched < a.ErasedBefore() {
		n.erase(b, to)
		b.entry = nil
	}
	switch {
	case n.isErased(to.Erasure(a.key), to, &a.Bucket):
		return
	case b.entry == nil:
		b = s.insert(hash, to, a.key, a.Clone())
	case a.Touched >= b.ErasedBefore():
		b.Join(&a.Bucket)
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
	case owner != nil && (a.meaning != 0 && a.meaning != meaningOf(owner) || isOutdated(owner.Locks, in.Key)):
		return false
	case owner != nil && to == nil && a.meaning != 0 && a.until != 0: // a quota with another on_partition: the rest runs on another clock
		if n.isAsideErased(f, a) {
			return true
		}
		to, in.Bucket = owner.Locks, crdt.NewBucket(owner.Locks.Reading())
		in.Bucket.Lock(&to.Definition, to.Reading(), time.UnixMilli(a.until).Sub(n.Now()))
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

// setAside copies a bucket of was to the shelf, unless nothing of it could count again. owner is the limit whose lockout it is, or nil.
func (n *Limiter) setAside(b row, was, owner *Limit) {
	if was.Stale(&b.Bucket) || owner == nil && limit.IsLocksName(was.Name) { // the edit that removed its owner has set it aside
		return
	}
	n.noteErasure(b.entry)
	a := &asideBucket{asideID: asideID{limit: was.Name, key: b.key, window: windowOf(&b.Bucket), policy: was.Policy}, Bucket: b.Clone()}
	if a.window == 0 {
		a.Advance(&was.For(a.key).Definition, was.Reading())
	}
	if n.writeNote(a, was, owner); a.window != 0 || a.Used() > 0 {
		n.shelve(a)
	}
}

// writeNote records that a bucket is set aside from now on. was and owner are as for setAside, and both nil if they are unknown.
func (n *Limiter) writeNote(a *asideBucket, was, owner *Limit) {
	now := n.Now()
	a.since, a.was = now.UnixMilli(), was
	switch {
	case was == nil:
	case a.window != 0:
		a.until = max(a.until, keptUntil(was))
	case owner != nil:
		a.meaning, a.until = meaningOf(owner), now.Add(a.LockedFor(&was.Definition, was.Reading())).UnixMilli()
	default:
		own := was.For(a.key)
		a.capacity, a.until = int64(own.Capacity)+1, now.Add(min(asideFor, own.Rate.Time(a.Used()))+time.Minute).UnixMilli()
	}
}

// shelve adds a bucket to the shelf, or counts its loss.
func (n *Limiter) shelve(a *asideBucket) {
	if !n.aside.add(a, n.hasGrant(a)) && a.Used() > 0 {
		n.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", a.limit)
	}
	n.changed.note(1 << a.segment())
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
