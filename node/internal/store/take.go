package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// rememberEvery: a shard remembers one denial of so many, as that costs a third of a take. A client that hammers an empty bucket soon has its own.
const rememberEvery = 32

// TryTake opens a bucket, takes from it, counts the outcome and closes it. It returns the limit with the customer's numbers, and what is left.
// The outcome is NoRoom, and nothing has happened, if there is no memory for the bucket or the amount exceeds the customer's capacity.
// A draft always returns that, because it cannot use the shard's last denial.
func (s *Store) TryTake(l *Limit, key string, want crdt.Milli) (own *Limit, left crdt.Milli, o Outcome) {
	if s.draft != nil {
		return l, 0, NoRoom
	}
	r, hash := l.Reading(), s.hash(key)
	sh := s.shard(hash)
	if sh.refused.Is(hash) {
		if left, known := sh.refused.Left(&sh.mu, l, hash, r); known && left+l.Early < want {
			l.Repeated.Add(1)
			return l, left, Denied
		}
	}
	sh.mu.LockToLook()
	b := sh.find(hash, l.Series, key)
	if b.entry == nil {
		b = s.create(sh, l, key, Create)
	}
	own = l
	if b.entry != nil && (b.customer.Asked != l.PlanChanges() || b.customer.Standing != limit.Customer{}.Standing || l.Window != crdt.NoWindow && b.ToppedUp() > 0 || l != l.Default()) {
		own = s.resolve(b, l)
	}
	if b.entry == nil || own != l && !b.customer.Blocked && want > own.Capacity {
		b.unlock()
		return l, 0, NoRoom
	}
	left, o, changed := s.take(b, own, r, want)
	if o == Allowed {
		b.touch(changed)
		sh.counting(l.Index).allowed++
	} else {
		sh.count(l, o)
	}
	if o != Denied {
		sh.mu.Forget()
	} else if sh.recent.denied%rememberEvery == 0 && own == l && l.Backup == nil {
		sh.refused.Remember(&sh.mu, l, hash, r, b.customer.Asked, left)
	}
	b.unlock()
	return own, left, o
}

// take takes from a bucket at reading r, or from its backup bucket if it is empty. It also returns what has to be sent to peers.
func (s *Store) take(b row, l *Limit, r crdt.Instant, want crdt.Milli) (crdt.Milli, Outcome, dirty) {
	if b.customer.Blocked {
		return 0, Blocked, clean
	}
	if b.HasSurplus() && !b.KeepsSurplus(s.now().UnixMilli()) && b.Discard() {
		b.touch(dirtyBucket)
	}
	slots, rested := len(b.Slots()), r-b.Touched > l.Idle/2 // peers may have evicted a bucket that nobody used for so long
	left, ok := b.Take(&l.Definition, r, want, s.slotIn(&b.Bucket))
	switch {
	case ok && rested:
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
	Limit   *Limit // OpenAll gives it the numbers of the bucket's customer
	Key     string // OpenAll replaces it by that of an overflow bucket, and sets Shared, if there is no memory
	Wanted  bool   // it needs a bucket. OpenAll clears that if there is no memory, and the limit is strict
	Shared  bool
	Outcome Outcome // what CloseAll counts

	changed dirty
	hash    uint64
	row     row
	touched crdt.Instant // before the take
}

// OpenAll opens several buckets at once, and creates those that are missing. The caller must call CloseAll.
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

// tryOpenAll returns false if a key has to share an overflow bucket, whose shard is not locked. A new bucket may evict another one of the draws.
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
			d.row, created = s.create(d.row.shard, d.Limit, d.Key, m), true
		}
	}
	for i := range draws {
		if draws[i].Wanted {
			open(&draws[i], Create)
		}
	}
	for i := 0; created && i < len(draws); i++ {
		switch d := &draws[i]; {
		case !d.Wanted || d.Shared || d.IsOpen() && d.row.key() == d.Key && d.row.series == d.Limit.Series:
		case hasAccountRoom(d.Limit) && d.Limit.HasAccount(d.Key):
			open(d, Admit)
		case d.Limit.Strict && !d.Limit.Unlimited:
			d.Wanted, d.row = false, row{}
		default:
			d.Shared, d.Key, ok = true, limit.OverflowKey(d.Key), false
			if d.Limit.Sized() { // its key has no rate, so peers and stores use the highest
				d.Limit = d.Limit.Clamped(limit.Size{Capacity: d.Limit.Capacity})
			}
		}
	}
	return ok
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

// Take takes from an open draw at reading r, sets its Outcome, and returns what is left.
func (s *Store) Take(d *Draw, r crdt.Instant, want crdt.Milli) (left crdt.Milli) {
	d.touched = d.row.Touched
	left, d.Outcome, d.changed = s.take(d.row, d.Limit, r, want)
	return left
}

// Undo reverts a draw that was allowed. Nobody has heard of it, as its shard has been locked since.
func (s *Store) Undo(d *Draw, want crdt.Milli) {
	if d.Outcome == Backup {
		s.addToBackup(d.row, d.Limit, want)
	} else if d.changed != clean {
		d.row.UndoTake(&d.Limit.Definition, want, d.touched)
	}
	d.Outcome, d.changed = Uncounted, clean
}

// CloseAll marks the takes for peers and snapshots, counts the outcomes, and unlocks the buckets.
func (s *Store) CloseAll(draws []Draw) {
	for i := range draws {
		d := &draws[i]
		if d.changed != clean {
			d.row.touch(d.changed)
			if d.Shared {
				d.Outcome = Overflow
			}
		}
		s.shard(d.hash).count(d.Limit, d.Outcome)
	}
	s.unlock(shardsOf(draws))
}
