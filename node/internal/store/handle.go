package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Mode says what Open does if a key has no bucket.
type Mode uint8

// The modes.
const (
	Find   Mode = iota // it creates none
	Create             // it creates one, if the limit has room or another bucket can be evicted
	Copy               // like Create, but even near --max-memory, for usage that has been admitted before
	Admit              // it creates one even beyond max_buckets, for what must not be lost
)

// Handle is an open bucket. Its shard is locked, so the caller must be quick, and must not open
// another bucket before Close.
type Handle struct {
	*crdt.Bucket        // nil if the key has no bucket
	Limit        *Limit // with the capacity and rate of the bucket's customer. Without a bucket, it is the limit that was passed to Open

	store  *Store
	row    row
	opened state
}

// state is a summary of a bucket that differs after any change. The sum of the slots is enough,
// because slots only grow.
type state struct {
	gen           uint32
	filled        crdt.Milli
	taken, used   crdt.Milli // the sum of the slots, and what of it still counts
	mark, touched crdt.Instant
	slots         int64
	cells         uint64
}

func stateOf(b *crdt.Bucket) state {
	now := state{gen: b.Gen, filled: b.Filled, mark: b.Mark, touched: b.Touched, cells: b.CellsHash()}
	now.taken, now.used = -crdt.Milli(b.Value()), max(b.Used(), b.InWindow())
	for _, s := range b.Slots() {
		now.slots += 1 + s.P + s.N
	}
	return now
}

// Open locks a key's bucket in the series of a limit. The caller must call Close, even if there is
// no bucket.
func (s *Store) Open(l *Limit, key string, m Mode) Handle {
	b := s.lockRow(l, key)
	if b.entry == nil && m != Find {
		b = s.create(b.shard, l, key, m)
	}
	b = s.view(b, l, key)
	if b.entry == nil || m == Find && l.Stale(&b.Bucket) { // only Find skips stale buckets: a quota's new bucket is stale until its first use
		return Handle{Limit: l, row: b}
	}
	return s.handle(b, l)
}

func (s *Store) handle(b row, l *Limit) Handle {
	l = s.resolve(b, l)
	b.noteCarried(l, l.Reading())
	return Handle{Bucket: &b.Bucket, Limit: l, store: s, row: b, opened: stateOf(&b.Bucket)}
}

// resolve returns the limit with the capacity and rate of a bucket's customer. If any customer has
// changed since the last call, it first applies erasures and expired overrides to the bucket. That
// must precede any refill or take, which would make the bucket look more recent than those.
func (s *Store) resolve(b row, l *Limit) *Limit {
	if b.customer.Asked != l.PlanChanges() {
		s.refreshCustomer(b, l)
	}
	l, _ = l.Of(b.key(), &b.Bucket, &b.customer)
	return l
}

// resolveForPeer is resolve for a bucket that is only sent or compared. A starting node leaves
// expired overrides to the peer and to the bucket's first use: its refill clock may still lack the
// downtime, so it would date their end too early, and the bucket would refill from then on.
func (s *Store) resolveForPeer(b row, l *Limit) *Limit {
	if s.CaughtUp() || b.customer.Asked == l.PlanChanges() {
		return s.resolve(b, l)
	}
	outdated := b.customer
	s.applyErasure(b, l)
	l, _ = l.Of(b.key(), &b.Bucket, &b.customer)
	b.customer = outdated // so that resolve still refreshes it
	return l
}

// refreshCustomer updates the customer data that a bucket caches, and applies an erasure or the end
// of an override to the bucket.
func (s *Store) refreshCustomer(b row, l *Limit) {
	// The bucket has already been adjusted for all overrides that have ended.
	wasAdapted := b.customer.Flags&(plan.HadOverride|plan.HasOverride) == plan.HadOverride
	s.applyErasure(b, l)
	forgave, mark := false, b.Mark
	if wasAdapted {
		forgave = l.EndNewOverrides(b.key(), &b.Bucket)
	} else if b.customer.Flags&plan.HadOverride != 0 {
		forgave = l.EndOverrides(b.key(), &b.Bucket, l.Reading())
	}
	if forgave || b.Mark != mark { // save the result, because a restarted node could only estimate the refill clock's value at the expiry
		s.resave(b)
	}
}

// applyErasure updates the customer data that a bucket caches, and empties the bucket if its
// customer has been erased since its last use.
func (s *Store) applyErasure(b row, l *Limit) {
	l.Of(b.key(), &b.Bucket, &b.customer)
	if s.ownersErasure(ledger.Erasure{}, &b.Bucket).At > 0 {
		b.customer.Flags |= plan.WasErased
	}
	if b.customer.Flags&plan.WasErased != 0 && b.Touched < s.erasedBefore(b, l) && l.Reading() >= s.erasedBefore(b, l) {
		b.Bucket = crdt.Bucket{Gen: windowOf(&b.Bucket), Mark: b.Mark, Touched: b.Touched}
	}
}

// Close marks the bucket for peers and snapshots if it has changed, and unlocks it.
func (h *Handle) Close() {
	h.markChange()
	h.row.unlock()
	if h.store != nil {
		h.store.markLosses()
	}
}

func (h *Handle) markChange() {
	if h.Bucket == nil {
		return
	}
	now := stateOf(h.Bucket)
	if now == h.opened {
		return
	}
	h.row.touch(dirtyBucket)
	if l := h.Limit; l != nil {
		charged := now.taken - h.opened.taken
		returned := max(0, -charged, h.opened.used-now.used)
		h.store.NoteUse(max(charged, returned), h.LevelAt(&l.Definition, l.Reading())-returned)
	}
}

// DiscardSurplus drops negative usage, which would pay for a charge, unless a correction is going
// to undo it.
func (h *Handle) DiscardSurplus() {
	if !h.KeepsSurplus(h.store.now().UnixMilli()) {
		h.Discard()
	}
}

// Touch marks the bucket for peers and snapshots, whether or not it has changed.
func (h *Handle) Touch() { h.row.touch(dirtyBucket) }

// Key returns the bucket's key.
func (h *Handle) Key() string { return h.row.key() }

// Sibling returns the bucket that the same key has in a series, or nil. It must not be changed.
func (h *Handle) Sibling(series uint32) *crdt.Bucket {
	if series == h.row.series {
		return h.Bucket
	}
	if b := h.row.shard.find(h.store.hash(h.Key()), series, h.Key()); b.entry != nil {
		return &b.Bucket
	}
	return nil
}

// OwnSlot returns the ID for a new slot, which a change uses if this node has no slot in the bucket
// yet.
func (h *Handle) OwnSlot() crdt.SlotID { return h.store.slotIn(h.Bucket) }

// Pack adds the bucket to a batch of at most size bytes, and reports whether it fits.
func (h *Handle) Pack(p *crdt.Packer, size int) bool {
	h.store.prepare(h.row, h.Limit)
	return p.Add(&h.Limit.Definition, h.row.key(), h.Bucket, h.Limit.Reading(), size)
}

// Each opens every active bucket, visits it and closes it. It may miss buckets that are created or
// evicted meanwhile. If the parameter rests is true, it sleeps half of the time, so that takes
// rarely wait for its locks.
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

// Keys visits the keys that have used a limit's series, from a cursor on, until visit returns
// false. It returns the cursor for that key, or 0.
func (s *Store) Keys(l *Limit, from uint32, visit func(key string) bool) (next uint32) {
	return s.scan(from, Shards, func(b row) bool { return b.series != l.Series || l.Stale(&b.Bucket) || visit(b.key()) })
}
