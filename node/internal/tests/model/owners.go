package model

import (
	"slices"
	"time"
)

// owners records under which earlier key settings a bucket was used, so that an erasure can tell whose usage it holds. In the model, different key
// names always read different parts of a request, so a new key name means different customers.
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

// ownersUnder returns the owners that the set-aside usage a has once it is restored under the definition l.
func (a *aside) ownersUnder(l Limit) owners {
	if slices.Equal(l.Key, a.limit.Key) || a.charged == 0 {
		return a.owners
	}
	return owners{usersOf(&a.Bucket, a.limit), a.charged}
}

// erases reports whether the erasure of c discards all usage of a bucket of l. If only some of the usage is c's, it marks the bucket as Unknown.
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

// eraseRekeyed is Erase for a bucket that was used under an earlier key setting. Its lockout may have started under any of its key settings, so the
// erasure may or may not end it.
func (m *Model) eraseRekeyed(c Customer, b *Bucket) {
	l := *m.Config.Limit(b.Limit)
	isInvolved := m.belongsTo(b, c) || slices.ContainsFunc(b.owners.former, func(was Limit) bool { return was.isKeyOf(b.Key, c) })
	if lock, isLocked := m.locks[b.anyRate()]; isLocked && isInvolved && m.Tolerates(SharedBucket) {
		lock.AtLeast = time.Time{}
		lock.RetryFrom = time.Time{}
		lock.Steps = lock.Steps.mayBeLost()
		m.locks[b.anyRate()] = lock
	}
	if m.erases(c, b, l) {
		b.erase()
	}
}

func (b *Bucket) erase() {
	*b = Bucket{BucketID: b.BucketID, Keys: b.Keys, requested: b.requested, mayReturn: b.mayReturn + b.Used + b.Margin}
}
