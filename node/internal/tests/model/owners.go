package model

import (
	"maps"
	"slices"
	"time"
)

// owners records under which earlier key settings a bucket was used, so that an erasure can tell
// whose usage it holds. In the model, different key names always read different parts of a request,
// so a new key name means different customers.
type owners struct {
	former  []Limit // the definitions with other keys under which the bucket was used
	charged int64   // Bucket.charged at the last such edit
}

// usersOf returns the definitions under which a bucket of l was used.
func usersOf(b *Bucket, l Limit) []Limit {
	if len(b.owners.former) > 0 && b.charged == b.owners.charged {
		return b.owners.former
	}
	return append(slices.Clip(b.owners.former), l)
}

// ownersUnder returns the owners that the set-aside usage a has once it is restored under the
// definition l.
func (a *aside) ownersUnder(l Limit) owners {
	if slices.Equal(l.Key, a.limit.Key) || a.charged == 0 {
		return a.owners
	}
	return owners{usersOf(&a.Bucket, a.limit), a.charged}
}

// erases reports whether the erasure of c discards all usage of a bucket of l. If only some of the
// usage is c's, it marks the bucket as Unknown.
func (m *Model) erases(c Customer, b *Bucket, l Limit) bool {
	users := usersOf(b, l)
	isOwn := func(user Limit) bool { return !b.Overflow && user.isKeyOf(b.Key, c) }
	if !slices.ContainsFunc(users, func(user Limit) bool { return !isOwn(user) }) {
		return true
	}
	if slices.ContainsFunc(users, isOwn) {
		m.Forget(b, SharedBucket)
	}
	return false
}

// noteLockOwners copies the owners of the buckets of l to their lockouts. A lockout needs its own
// copy, because it stays when an edit sets its bucket aside, and can outlast that usage.
func (m *Model) noteLockOwners(l Limit) {
	byLock := map[BucketID][]Limit{}
	for id, b := range m.buckets {
		if id.Limit == l.Name {
			byLock[id.anyRate()] = slices.Concat(byLock[id.anyRate()], b.owners.former, []Limit{l})
		}
	}
	maps.Copy(m.lockOwners, byLock)
}

// eraseLocks ends a customer's lockouts under the present and all earlier definitions of limits.
func (m *Model) eraseLocks(c Customer) {
	for _, l := range m.Config.Limits {
		m.noteLockOwners(l)
	}
	for id, lock := range m.locks {
		m.locks[id] = m.lockAfterErasure(c, id.Key, lock, m.lockOwners[id])
	}
	for id, a := range m.asideLocks {
		a.Lock = m.lockAfterErasure(c, id.Key, a.Lock, a.owners)
		m.asideLocks[id] = a
	}
}

// lockAfterErasure returns what the erasure of c leaves of a key's lockout. One that may also have
// started for another customer may or may not end.
func (m *Model) lockAfterErasure(c Customer, key string, lock Lock, users []Limit) Lock {
	isOwn := func(l Limit) bool { return l.isKeyOf(key, c) }
	if !slices.ContainsFunc(users, isOwn) {
		return lock
	}
	if !slices.ContainsFunc(users, func(l Limit) bool { return !isOwn(l) }) {
		return Lock{}
	}
	if m.Tolerates(SharedBucket) {
		lock.AtLeast = time.Time{}
		lock.RetryFrom = time.Time{}
		lock.Steps = lock.Steps.mayBeLost()
	}
	return lock
}

func (b *Bucket) erase() {
	*b = Bucket{BucketID: b.BucketID, Keys: b.Keys, requested: b.requested, mayReturn: b.mayReturn + b.Used + b.Margin}
}
