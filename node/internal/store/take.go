package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// rememberEvery is how many denials a shard counts for each one that it caches, because caching
// costs a third of a take. A client that keeps retrying an empty bucket soon has its denial cached.
const rememberEvery = 32

// TryTake takes from one bucket under its shard's lock, and counts the outcome. It returns the
// limit with the capacity and rate of the key's customer, and the level that is left.
//
// The outcome NoRoom means that nothing was taken or counted, and the caller has to use OpenAll
// instead. That is the case if there is no memory for the bucket, if the amount exceeds the
// capacity of the customer's plan or override, and always in a draft.
func (s *Store) TryTake(l *Limit, key string, want crdt.Milli) (own *Limit, left crdt.Milli, o Outcome) {
	if s.draft != nil { // the cached denial describes the table, not the draft
		return l, 0, NoRoom
	}
	r, hash := l.Reading(), s.hash(key)
	sh := s.shard(hash)

	// If the shard's cached denial is for this key, and neither the clock nor any bucket has
	// changed since, repeat it without locking.
	if sh.refused.Is(hash) {
		if left, known := sh.refused.Left(&sh.mu, l, hash, r); known && left+l.Early < want {
			l.Repeated.Add(1)
			return l, left, Denied
		}
	}

	sh.mu.LockToLook() // unlike Lock, this keeps the cached denial valid
	b := sh.find(hash, l.Series, key)
	isNew := b.entry == nil
	if isNew {
		b = s.create(sh, l, key, Create)
	}
	if b.entry == nil {
		b.unlock()
		return l, 0, NoRoom
	}
	own = l
	if !b.hasDefaultCustomer(l) || b.hasTopUps(l) || l != l.Default() {
		own = s.resolve(b, l)
		r = own.Reading() // a plan or an override may interpolate
	}
	if own != l && !b.customer.Blocked && want > own.Capacity {
		b.unlock()
		return l, 0, NoRoom
	}

	left, o, changed := s.take(b, own, r, want)
	if o == Allowed {
		b.touch(changed)
		s.NoteUse(want, left)
		sh.counting(l.Index).allowed++
	} else {
		sh.count(l, o)
	}
	if o != Denied {
		sh.mu.Forget() // the bucket may have changed, which invalidates the cached denial
	} else if sh.recent.denied%rememberEvery == 0 && own == l && l.Backup == nil {
		sh.refused.Remember(&sh.mu, l, hash, r, b.customer.Asked, left)
	}
	b.unlock()
	if isNew {
		s.markLosses()
	}
	return own, left, o
}

// hasDefaultCustomer reports whether the customer data that the entry caches is up to date, and has
// no plan, override, top-up or block.
func (e *entry) hasDefaultCustomer(l *Limit) bool {
	return e.customer.Asked == l.PlanChanges() && e.customer.Standing == limit.Customer{}.Standing
}

// hasTopUps reports whether the bucket's own slots hold top-ups. Limiter.TopUp puts them there, and
// so did earlier releases for all top-ups.
func (e *entry) hasTopUps(l *Limit) bool { return l.Window != crdt.NoWindow && e.ToppedUp() > 0 }

// take takes from a bucket at reading r, or from its backup bucket if it is empty. It also returns
// what has to be sent to peers.
func (s *Store) take(b row, l *Limit, r crdt.Instant, want crdt.Milli) (crdt.Milli, Outcome, dirty) {
	if b.customer.Blocked {
		return 0, Blocked, clean
	}
	if b.HasSurplus() && !b.KeepsSurplus(s.now().UnixMilli()) && b.Discard() { // drop credits in excess of the usage, which would otherwise pay for this take
		b.touch(dirtyBucket)
	}
	b.noteCarried(l, r)
	slots := len(b.Slots())
	wasIdle := r-b.Touched > l.Idle/2
	left, ok := b.Take(&l.Definition, r, want, s.slotIn(&b.Bucket))
	switch {
	case ok && wasIdle: // peers may have evicted their copies, so they need the whole bucket
		return left, Allowed, dirtyBucket
	case ok && len(b.Slots()) != slots:
		return left, Allowed, dirtyNewSlot
	case ok:
		return left, Allowed, dirtySlot
	case l.Unlimited:
		return left, Uncounted, clean
	case l.Backup != nil && s.cfg.UsesBackup(l) && s.backupLevel(b, l) >= want:
		return s.addToBackup(b, l, -want), Backup, clean
	case l.Shadow:
		return left, Shadow, clean
	}
	return left, Denied, clean
}

// Draw is one of the buckets that a request takes from together.
type Draw struct {
	Limit   *Limit  // OpenAll replaces it by the limit with the customer's capacity and rate
	Key     string  // if there is no memory for its bucket, OpenAll replaces it by the key of an overflow bucket
	Wanted  bool    // whether the draw needs a bucket. OpenAll clears it if the limit has no room, and denies new keys
	Shared  bool    // set by OpenAll if Key is that of an overflow bucket
	Outcome Outcome // what CloseAll counts

	Overdraft crdt.Milli // how far below zero the take may bring the bucket; if negative, how much it must leave

	changed    dirty
	used, left crdt.Milli // by Take
	hash       uint64
	row        row
	before     crdt.BeforeTake
}

// OpenAll opens several buckets at once, and creates those that are missing. The caller must call
// CloseAll.
func (s *Store) OpenAll(draws []Draw) {
	for !s.tryOpenAll(draws) {
		s.unlock(shardsOf(draws))
	}
	for i := range draws {
		if d := &draws[i]; d.IsOpen() {
			d.row = s.view(d.row, d.Limit, d.Key)
			d.Limit = s.resolve(d.row, d.Limit)
		}
	}
}

// tryOpenAll locks the shards of all draws, and finds or creates their buckets. It returns false if
// it has moved a draw to an overflow bucket, whose shard may not be locked. The caller then
// unlocks, and tries again.
func (s *Store) tryOpenAll(draws []Draw) (ok bool) {
	for i := range draws {
		if d := &draws[i]; i > 0 && d.Key == draws[i-1].Key {
			d.hash = draws[i-1].hash
		} else {
			d.hash = s.hash(d.Key)
		}
	}
	s.lock(shardsOf(draws))
	created, ok := false, true
	open := func(d *Draw, m Mode) {
		d.row = s.shard(d.hash).find(d.hash, d.Limit.Series, d.Key)
		if !d.IsOpen() {
			d.row = s.create(d.row.shard, d.Limit, d.Key, m)
			created = true
		}
	}
	for i := range draws {
		if draws[i].Wanted {
			open(&draws[i], Create)
		}
	}
	if !created {
		return true
	}
	for i := range draws { // a creation may have failed, or evicted the bucket of another draw
		switch d := &draws[i]; {
		case !d.Wanted || d.Shared || d.hasOwnBucket():
		case hasAccountRoom(d.Limit) && d.Limit.HasAccount(d.Key):
			open(d, Admit)
		case d.Limit.DeniesNewKeys(): // even an unlimited strict one, because its export would lack the usage in an overflow bucket
			d.Wanted = false
			d.row = row{}
		default:
			d.overflow()
			ok = false
		}
	}
	return ok
}

// hasOwnBucket reports whether the draw's row still holds the bucket of its key.
func (d *Draw) hasOwnBucket() bool {
	return d.IsOpen() && d.row.key() == d.Key && d.row.series == d.Limit.Series
}

// overflow moves the draw to the overflow bucket of its key.
func (d *Draw) overflow() {
	d.Shared = true
	d.Key = limit.OverflowKey(d.Key)
	if d.Limit.Sized() { // drop the caller's rate: an overflow key cannot encode it, so peers refill the bucket at the limit's maximum rate
		d.Limit = d.Limit.Clamped(limit.Size{Capacity: d.Limit.Capacity})
	}
}

func shardsOf(draws []Draw) (set uint64) {
	for i := range draws {
		set |= 1 << shardNumber(draws[i].hash)
	}
	return set
}

// IsOpen reports whether the draw has a bucket.
func (d *Draw) IsOpen() bool { return d.row.entry != nil }

// Level returns what may be taken from an open draw.
func (d *Draw) Level() crdt.Milli { return d.row.LevelAt(&d.Limit.Definition, d.Limit.Reading()) }

// Take takes from an open draw, sets its Outcome, and returns what is left.
func (s *Store) Take(d *Draw, want crdt.Milli) (left crdt.Milli) {
	d.before = d.row.BeforeTake()
	l := d.Limit
	if d.Overdraft != 0 {
		l = new(*l)
		l.Early += d.Overdraft
	}
	left, d.Outcome, d.changed = s.take(d.row, l, l.Reading(), want)
	d.used, d.left = want, left
	return left
}

// Undo reverts a draw that was allowed. No peer has seen the take, because the shard has been
// locked since.
func (s *Store) Undo(d *Draw, want crdt.Milli) {
	if d.Outcome == Backup {
		s.addToBackup(d.row, d.Limit, want)
	} else if d.changed != clean {
		d.row.UndoTake(&d.Limit.Definition, want, d.before)
	}
	d.Outcome, d.changed = Uncounted, clean
}

// CloseAll marks the takes for peers and snapshots, counts the outcomes, and unlocks the buckets.
func (s *Store) CloseAll(draws []Draw) {
	for i := range draws {
		d := &draws[i]
		if d.changed != clean {
			d.row.touch(d.changed)
			s.NoteUse(d.used, d.left)
			if d.Shared {
				d.Outcome = Overflow
			}
		}
		s.shard(d.hash).count(d.Limit, d.Outcome)
	}
	s.unlock(shardsOf(draws))
	s.markLosses()
}
