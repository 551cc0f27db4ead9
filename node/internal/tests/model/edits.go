package model

import (
	"maps"
	"slices"
	"time"
)

// keptAsideFor is how long nodes keep the data that an edit has made unreachable. A revert within
// that time brings the data back.
const keptAsideFor = 30 * 24 * time.Hour

// A location says where a limit keeps a key's usage: in a concurrency count, in a token bucket with
// a certain on_partition, or in one window of a quota. Two definitions of a limit share their usage
// if they have the same location.
type location struct {
	window      int64 // the start of a quota's window: see Limit.windowAt
	onPartition string
	refills     bool
	inFlight    bool
}

// locationAt returns the kind of counter, and for a quota the window, in which the limit counts
// usage at time t.
func (l Limit) locationAt(t time.Time) location {
	switch {
	case l.InFlight:
		return location{inFlight: true}
	case l.UsesRefillClock():
		return location{refills: true, onPartition: l.OnPartition}
	}
	return location{window: l.windowAt(t)}
}

// shows reports whether usage that was counted in p is visible under the limit: p is where the
// limit counts now, or is its previous window if it keeps that. l may be nil.
func (l *Limit) shows(p location, now time.Time) bool {
	return l != nil && (p == l.locationAt(now) || l.KeepsPrevious() && p == l.locationAt(l.lastOfPrevious(now)))
}

// counting holds the settings that determine how a limit counts. An edit of any of them sets the
// limit's usage aside: requests no longer see it, but it is kept in case the edit is reverted.
type counting struct {
	window, zone string
	starts       int
	sized        bool
	location     location // with its window field set to 0
}

func (l Limit) counting() counting {
	c := counting{l.Window, l.Zone.String(), l.Starts, l.Sized, l.locationAt(time.Time{})}
	c.location.window = 0
	return c
}

type asideID struct {
	BucketID
	location location
}

// aside is usage that no request can reach under the present config.
type aside struct {
	Bucket
	limit   Limit // the definition under which the usage was last counted
	size    Size
	since   time.Time
	ends    time.Time // the end of the longest window in which the usage was counted
	expires time.Time // zero if only the key setting has changed; the usage then lasts as long as Limit.shows is true for it

	editedAt time.Time // when the nodes applied the edit; later than the field since if they were stopped at the time

	keepsPrevious bool // Limit.KeepsPrevious of the longest window
}

type asideLockID struct {
	BucketID
	counting counting
}

type asideLock struct {
	Lock
	limit  Limit
	owners []Limit // see Model.lockOwners
}

// Reload replaces the config.
func (m *Model) Reload(cfg Config) {
	m.ReloadAfter(cfg, 0)
	m.applyDue()
}

// ReloadAfter is Reload for stopped nodes, which start after a downtime. Started must follow.
func (m *Model) ReloadAfter(cfg Config, down time.Duration) {
	m.tallyEdit(cfg)
	holds := m.Holds
	m.Holds = nil // do not ask the real node about its buckets, because it may not have this config yet
	defer func() { m.Holds = holds }()
	var edited []string
	for _, was := range m.Config.Limits {
		l := cfg.Limit(was.Name)
		if l == nil || l.counting() != was.counting() || !slices.Equal(l.Key, was.Key) {
			edited = append(edited, was.Name)
			m.setAside(was, l, m.Now.Add(down))
		}
	}
	for _, l := range cfg.Limits {
		if m.Config.Limit(l.Name) == nil {
			edited = append(edited, l.Name)
		}
	}
	before := m.Config
	m.resize(func() { m.Config = cfg })
	for _, l := range cfg.Limits {
		if slices.Contains(edited, l.Name) {
			m.bringBack(l, m.Now.Add(down))
		}
	}
	m.takeOver()
	for _, l := range cfg.Limits {
		if slices.Contains(edited, l.Name) {
			m.bringLocksBack(l, m.Now.Add(down))
			m.applyDeferred(l)
		}
		was := before.Limit(l.Name)
		if l.MaxBuckets > 0 {
			m.mayLoseSteps(l, StepRoom)
		} else if was != nil && slices.Contains(edited, l.Name) {
			m.mayLoseSteps(l, EditedLock)
		}
	}
	if !before.HasStrict() && cfg.HasStrict() && m.Tolerates(Downtime) {
		m.catchUp()
	}
}

// MayHaveKeptRates records that a reload may have taken effect at any time up to now, so the old
// rates may have applied until then. before is a copy of the model from before the reload.
func (m *Model) MayHaveKeptRates(before *Model, why Limitation) {
	if !m.Tolerates(why) {
		return
	}
	for _, d := range before.deferred { // a charge that waited for its limit to return may have come before or after that refill
		if b := m.buckets[d.Bucket]; b != nil && m.Config.Limit(b.Limit).UsesRefillClock() {
			b.Margin += max(d.tokens, -d.tokens) * Token
		}
	}
	for id, was := range before.buckets {
		if b, window := m.buckets[id], before.Config.Limit(id.Limit).Sliding; b != nil && window > 0 {
			m.adaptLog(b, window) // takes may have left the old window meanwhile
		}
		if b := m.buckets[id]; b != nil && m.Config.Limit(id.Limit).UsesRefillClock() && was.Used+was.Margin > 0 {
			old, rate := before.SizeOf(was).Rate, m.SizeOf(b).Rate
			b.Margin += min(was.Used+was.Margin, max(old-rate, rate-old).Over(m.Now.Sub(before.Now)))
		}
	}
}

// MayHaveKeptWindows is MayHaveKeptRates for the windows shorter than a minute, on nodes that went
// on running with the old config. If an old or a new window has ended meanwhile, it is unknown
// whether that cleared the usage.
func (m *Model) MayHaveKeptWindows(before *Model) {
	ended := func(l *Limit) bool { return l.Carries() && l.ResetsBetween(before.Now, m.Now) }
	for id, was := range before.buckets {
		b := m.buckets[id]
		old, l := before.Config.Limit(id.Limit), m.Config.Limit(id.Limit)
		if b == nil || old.Window == l.Window || !l.UsesRefillClock() {
			continue
		}
		if (ended(old) || ended(l)) && m.Tolerates(EditSpread) {
			b.Margin += was.Used + was.Margin
		}
	}
}

// catchUp records that the refill clock now follows the clock of strict limits. That clock loses no
// time in restarts, so the refill clock may jump ahead by up to m.behind.
func (m *Model) catchUp() {
	for _, b := range m.buckets {
		if l := m.Config.Limit(b.Limit); l.UsesRefillClock() && b.Used+b.Margin > 0 {
			b.Margin += m.SizeOf(b).Rate.Over(m.behind)
		}
	}
	for id, lock := range m.locks {
		m.locks[id] = lock.mayEndSooner(m.behind)
	}
	m.behind = 0
}

// setAside moves all buckets of a limit to m.aside, and its lockouts to m.asideLocks unless they
// still apply. The parameter next is the limit's new definition, or nil if it was removed.
func (m *Model) setAside(was Limit, next *Limit, editedAt time.Time) {
	m.noteLockOwners(was)
	for id, b := range m.buckets {
		if id.Limit != was.Name {
			continue
		}
		m.keepForRevert(b)
		m.lapse(b, editedAt)
		keep := func(used int64, at time.Time) {
			a := aside{Bucket: *b, limit: was, size: m.SizeOf(b), since: m.Now, ends: was.windowEnd(at), editedAt: editedAt, keepsPrevious: was.KeepsPrevious()}
			a.Used, a.Previous = used, 0
			if longer := m.aside[asideID{id, was.locationAt(at)}]; longer.ends.After(a.ends) {
				a.ends, a.expires = longer.ends, longer.expires
				a.keepsPrevious = longer.keepsPrevious
			}
			m.aside[asideID{id, was.locationAt(at)}] = a
		}
		keep(b.Used, m.Now)
		if was.KeepsPrevious() {
			keep(b.Previous, was.lastOfPrevious(m.Now))
		}
		delete(m.buckets, id)
	}
	m.replaced = append(slices.Clip(m.replaced), replacedWindow{was.Name, was.locationAt(editedAt), was.windowEnd(editedAt), editedAt, was.KeepsPrevious()})
	for id, a := range m.aside {
		if id.Limit == was.Name && was.shows(id.location, m.Now) && (!next.shows(id.location, m.Now) || next.endsBefore(id.location, a, m.Now)) {
			a.expires = editedAt.Add(keptAsideFor)
			m.aside[id] = a
		}
	}
	if next != nil && next.locationAt(editedAt).byMinute() == was.locationAt(editedAt).byMinute() && next.Sized == was.Sized {
		return // the new definition takes over the usage, so it keeps the lockouts too
	}
	for id, lock := range m.locks {
		if id.Limit == was.Name {
			m.asideLocks[asideLockID{id, was.counting()}] = asideLock{lock, was, m.lockOwners[id]}
			delete(m.lockOwners, id)
			delete(m.locks, id)
		}
	}
}

// endsBefore reports whether the limit takes over the set-aside usage a in a window that ends
// earlier than the one in which it was counted.
func (l *Limit) endsBefore(p location, a aside, now time.Time) bool {
	if p != l.locationAt(now) {
		now = l.lastOfPrevious(now)
	}
	return l.windowEnd(now).Before(a.ends)
}

// bringBack restores usage that an earlier edit has set aside, if the limit's new definition counts
// in the same counter or window again. If the new window is shorter than the original one, a copy
// stays aside, in case another edit returns to the longer window.
func (m *Model) bringBack(l Limit, editedAt time.Time) {
	for id, a := range m.aside {
		if id.Limit != l.Name || !l.shows(id.location, m.Now) {
			continue
		}
		if !l.endsBefore(id.location, a, m.Now) {
			a.expires = time.Time{}
			m.aside[id] = a
		}
		keys, reachable := l.keysFor(id.Key, a.Keys)
		if !reachable || l.Sized != (id.Rate > 0) {
			continue
		}
		if a.expires.IsZero() {
			delete(m.aside, id)
		}
		if m.endsWithItsWindow(id, a, editedAt) && id.location == l.locationAt(m.Now) {
			m.clearParts(id.BucketID)
			a.Used = 0
		}
		if a.Used > 0 && m.mayHaveLapsed(id, a, l) {
			m.Forget(&a.Bucket, Lapsed)
		}
		b := m.receive(l, a, keys)
		if id.location != l.locationAt(m.Now) {
			b.Previous = a.Used
			continue
		}
		b.Used = a.Used
		b.Margin = a.Margin
		b.mayReturn = a.mayReturn
		b.windowEditedAt = editedAt
		if l.UsesRefillClock() {
			b.log = a.log
			b.left = a.left
			b.mayOwe = true
			m.adaptLog(b, a.limit.Sliding)
			m.refillReturned(b, a)
		}
	}
}

// receive returns the bucket to which set-aside usage returns. It copies the flags of that usage to
// the bucket; the caller copies the amount.
func (m *Model) receive(l Limit, a aside, keys Keys) *Bucket {
	b := m.buckets[a.BucketID]
	if b == nil {
		b = &Bucket{BucketID: a.BucketID, Keys: keys}
		m.buckets[a.BucketID] = b
	}
	b.Unknown = b.Unknown || a.Unknown
	b.written = b.written || a.written
	b.credited = b.credited || a.credited
	b.requested = b.requested || a.requested
	b.evicted = b.evicted || a.evicted
	b.charged = max(b.charged, a.charged)
	b.owners = a.ownersUnder(l)
	return b
}

// endsWithItsWindow reports whether set-aside usage is gone by the given time. Its window ends as
// usual (reference/config-changes.md), and only a top-up, or a quota that reports its previous
// window, keeps usage after that.
func (m *Model) endsWithItsWindow(id asideID, a aside, by time.Time) bool {
	hasEnded := !a.ends.IsZero() && !by.Before(a.ends)
	return hasEnded && !a.keepsPrevious && m.granted(id.BucketID, id.location) == 0
}

// mayHaveLapsed reports whether nodes may have discarded set-aside usage that has no top-up. That
// is so if it has been aside for more than 30 days under another key setting, or if its own window
// has ended and l has a longer window with the same start.
func (m *Model) mayHaveLapsed(id asideID, a aside, l Limit) bool {
	ended := !a.ends.IsZero() && !m.Now.Before(a.ends) && l.counting() != a.limit.counting()
	return (ended || m.Now.Sub(latest(a.since, a.editedAt)) > keptAsideFor) && m.granted(id.BucketID, id.location) == 0
}

// refillReturned refills a bucket for the time that it was set aside. The bucket gains no debt. If
// its size or its clock has changed meanwhile, the model only knows that its usage has not grown.
func (m *Model) refillReturned(b *Bucket, a aside) {
	l := m.Config.Limit(b.Limit)
	size := m.SizeOf(b)
	away := m.Now.Sub(a.since)
	if l.Sliding > 0 && len(b.log) > 0 && m.Tolerates(EditedBucket) {
		m.keepOnlyDebt(b, a.size.Capacity, false)
	}
	if size.Rate < a.size.Rate {
		b.Used = min(b.Used, m.maxUsed(b))
	}
	if size.Capacity < a.size.Capacity || l.Shadow {
		b.Used = min(b.Used, size.Capacity*Token+max(0, b.Used-a.size.Capacity*Token), m.maxUsed(b))
	}
	switch {
	case b.Used+b.Margin == 0:
	case l.Carries() || a.limit.Carries():
		if (away > 0 || l.Window != a.limit.Window) && m.Tolerates(EditedBucket) {
			b.mayHaveRefilled(size.Rate)
		}
	case away > 0 && (size != a.size || a.expires.IsZero()) && m.Tolerates(EditedBucket):
		b.mayHaveRefilled(size.Rate)
	default:
		m.refill(b, away)
	}
}

// mayHaveRefilled widens the bucket's Margin so that any usage down to 0 is accepted.
func (b *Bucket) mayHaveRefilled(r Rate) {
	b.Used = (b.Used + b.Margin + 1) / 2
	b.Margin = b.Used + r.Tolerance()
}

// bringLocksBack restores the lockouts that started when the limit had the same kind and window. If
// the limit takes over the usage of a different definition, the model accepts both that a lockout
// of that definition returns and that it does not.
func (m *Model) bringLocksBack(l Limit, editedAt time.Time) {
	for id, a := range m.asideLocks {
		if id.Limit != l.Name ||
			id.counting != l.counting() &&
				(a.limit.locationAt(editedAt).byMinute() != l.locationAt(editedAt).byMinute() || !m.Tolerates(EditedLock)) {
			continue
		}
		lock := m.locks[id.BucketID]
		lock.AtMost = latest(lock.AtMost, a.AtMost)
		lock.RetryBy = latest(lock.RetryBy, a.RetryBy)
		lock.Waiting = lock.Waiting || a.Waiting
		m.lockOwners[id.BucketID] = slices.Concat(m.lockOwners[id.BucketID], a.owners)
		if id.counting != l.counting() {
			a.Steps = a.Steps.mayBeLost()
		}
		lock.Steps = lock.Steps.join(a.Steps, m.Now)
		if id.counting == l.counting() {
			delete(m.asideLocks, id)
			lock.AtLeast = latest(lock.AtLeast, a.AtLeast)
		}
		m.locks[id.BucketID] = lock
	}
}

// outlast keeps the usage of an ended window in m.aside if the key has a top-up in that window,
// because an edit to a longer window with the same start would bring back both. The parameter at is
// a time within the window. Nothing is kept while the limit still reports that window.
func (m *Model) outlast(b *Bucket, used int64, at, now time.Time) {
	l := m.Config.Limit(b.Limit)
	id := asideID{b.BucketID, l.locationAt(at)}
	if a, known := m.aside[id]; known { // an edit shortened this window, and the longer one's usage is already set aside
		a.Used, a.Unknown = used, b.Unknown
		m.aside[id] = a
		return
	}
	if l.shows(id.location, now) || m.granted(b.BucketID, id.location) == 0 {
		return
	}
	a := aside{Bucket: *b, limit: *l, size: m.SizeOf(b), since: m.Now, ends: l.windowEnd(at), expires: m.Now, keepsPrevious: l.KeepsPrevious()}
	a.Used, a.Previous = used, 0
	m.aside[id] = a
}

// expireAside drops the usage that has been aside for too long, unless the key has a top-up in that
// window.
func (m *Model) expireAside() {
	maps.DeleteFunc(m.aside, func(id asideID, a aside) bool {
		if a.expires.IsZero() {
			return !m.Config.Limit(id.Limit).shows(id.location, m.Now)
		}
		return m.Now.After(a.expires) && m.granted(id.BucketID, id.location) == 0
	})
}

// eraseAside discards a customer's usage, grants and reservations that belong to earlier
// definitions of limits.
func (m *Model) eraseAside(c Customer) {
	for id, a := range m.aside {
		if m.erases(c, &a.Bucket, a.limit) {
			delete(m.aside, id)
		} else {
			m.aside[id] = a
		}
	}
	maps.DeleteFunc(m.grants, func(id GrantID, g Grant) bool { return g.limit.isKeyOf(id.Bucket.Key, c) })
	m.deferred = slices.DeleteFunc(slices.Clone(m.deferred), func(d deferred) bool { return d.Limit.isKeyOf(d.Bucket.Key, c) })
	for _, res := range m.Reservations {
		for _, p := range res.Parts {
			if p.Limit.isKeyOf(p.Bucket.Key, c) {
				m.eraseParts(p.own().Bucket)
			}
		}
	}
}
