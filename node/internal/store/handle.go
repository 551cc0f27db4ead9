package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/plan"
)

// Mode says what Open does if a key has no bucket.
type Mode uint8

// The modes.
const (
	Find   Mode = iota // nothing
	Create             // it creates one, if the limit has room or another bucket can be evicted
	Admit              // it creates one even beyond max_buckets, for what must not be lost
)

// Handle is an open bucket. Its shard is locked, so the holder must be quick, and must not open another one.
type Handle struct {
	*crdt.Bucket        // nil: there is none
	Limit        *Limit // with the numbers of the bucket's customer; without a bucket, as it was passed to Open

	store  *Store
	row    row
	opened state
}

// state differs after any change of a bucket, because slots only grow.
type state struct {
	gen           uint32
	filled        crdt.Milli
	mark, touched crdt.Instant
	slots         int64
	cells         uint64
}

func stateOf(b *crdt.Bucket) state {
	now := state{gen: b.Gen, filled: b.Filled, mark: b.Mark, touched: b.Touched, cells: b.CellsHash()}
	for _, s := range b.Slots() {
		now.slots += 1 + s.P + s.N
	}
	return now
}

// Open locks a key's bucket in the series of a limit. The caller must call Close, even if there is no bucket.
func (s *Store) Open(l *Limit, key string, m Mode) Handle {
	b := s.lockRow(l, key)
	if b.entry == nil && m != Find {
		b = s.create(b.shard, l, key, m)
	}
	b = s.view(b, l, key)
	if b.entry == nil || m == Find && l.Stale(&b.Bucket) { // a quota's bucket is stale until its first use
		return Handle{Limit: l, row: b}
	}
	return s.handle(b, l)
}

func (s *Store) handle(b row, l *Limit) Handle {
	l = s.resolve(b, l)
	return Handle{Bucket: &b.Bucket, Limit: l, store: s, row: b, opened: stateOf(&b.Bucket)}
}

// resolve returns a limit with the numbers of a bucket's customer. If customers have changed since the last call, it first applies erasures and
// expired overrides. That must precede any refill or use, after which the bucket looks more recent than they are.
func (s *Store) resolve(b row, l *Limit) *Limit {
	if b.customer.Asked != l.PlanChanges() {
		adapted := b.customer.Flags&(plan.HadOverride|plan.HasOverride) == plan.HadOverride
		l.Of(b.key(), &b.Bucket, &b.customer)
		if b.customer.Flags&plan.WasErased != 0 && b.Touched < b.erasedBefore(l) && l.Reading() >= b.erasedBefore(l) {
			b.Bucket = crdt.Bucket{Gen: windowOf(&b.Bucket), Mark: b.Mark, Touched: b.Touched}
		}
		if adapted && limit.EndNewOverrides(l, b.key(), &b.Bucket) ||
			!adapted && b.customer.Flags&plan.HadOverride != 0 && l.EndOverrides(b.key(), &b.Bucket, l.Reading()) {
			s.resave(b) // after a restart, the reading at the expiry can only be estimated. Peers adapt their own copies
		}
	}
	l, _ = l.Of(b.key(), &b.Bucket, &b.customer)
	return l
}

// Close marks the bucket for peers and snapshots if it has changed, and unlocks it.
func (h *Handle) Close() {
	h.markChange()
	h.row.unlock()
}

func (h *Handle) markChange() {
	if h.Bucket != nil && stateOf(h.Bucket) != h.opened {
		h.row.touch(dirtyBucket)
	}
}

// Key returns the bucket's key.
func (h *Handle) Key() string { return h.row.key() }

// OwnSlot returns the slot that this node opens if it has none in the bucket.
func (h *Handle) OwnSlot() crdt.SlotID { return h.store.slotIn(h.Bucket) }

// Pack adds the bucket to a batch of at most size bytes, and reports whether it fits.
func (h *Handle) Pack(p *crdt.Packer, size int) bool {
	h.store.prepare(h.row, h.Limit)
	return p.Add(&h.Limit.Definition, h.row.key(), h.Bucket, h.Limit.Reading(), size)
}

// Each opens every active bucket, visits it and closes it. It may miss those that come or go meanwhile. With rests, it sleeps half of the time.
func (s *Store) Each(rests bool, visit func(*Handle)) {
	var h Handle
	s.walk(rests, func(b row) {
		if l := s.holder(b); l != nil {
			h = s.handle(b, l)
			visit(&h)
			h.markChange()
		}
	})
}

// Keys visits the keys that have used a limit's series, from a cursor on, until visit returns false. It returns the cursor for that key, or 0.
func (s *Store) Keys(l *Limit, from uint32, visit func(key string) bool) (next uint32) {
	return s.scan(from, Shards, func(b row) bool { return b.series != l.Series || l.Stale(&b.Bucket) || visit(b.key()) })
}
