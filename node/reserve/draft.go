package reserve

import (
	"iter"
	"math"
	"slices"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limiter"
)

// draft is the working copy of the leader of strict limits: a second table, whose lookups first copy the records of the node's table. It has no
// ticks, and holds a record only until that is committed.
type draft struct {
	table   *Reservations
	base    *Reservations // locked during an edit
	buckets store.Draft

	loaded   map[hash]bool // in this edit
	order    []hash        // the same
	packedAs map[Part]uint64
}

func (s state) NewDraft() private.Draft {
	d := &draft{base: s.r, loaded: map[hash]bool{}, packedAs: map[Part]uint64{}}
	cfg := s.r.Config
	cfg.Writer, cfg.Journal = store.DraftWriter(cfg.Writer), nil
	d.table = New(cfg)
	d.table.Takes = private.LimiterOn(cfg.Takes, private.Store(cfg.Takes).WithDraft(&d.buckets), d.table.FreedBy).(*limiter.Limiter)
	d.table.draft, d.table.counts, d.table.bounds = d, s.r.counts, s.r.bounds
	return d
}

// committed returns the node's table.
func (r *Reservations) committed() *Reservations {
	if r.draft != nil {
		return r.draft.base
	}
	return r
}

func (d *draft) Edit(number uint64, change func(any)) (e private.Effects, changed bool) {
	r, base := d.table, d.base
	base.mu.Lock()
	defer base.mu.Unlock()
	base.noteLimits(base.Takes.InForce())
	r.limits, r.limitsBefore, r.limitsChanged, r.erased = base.limits, base.limitsBefore, base.limitsChanged, base.erased

	change(r)
	d.reviewQueued()
	changed = len(r.dirty) > 0
	e.Records = d.packRecords(number)
	e.Buckets = d.buckets.Pack(number)

	for _, at := range r.dirty {
		r.places[at].dirty = false
	}
	r.dirty, r.awaiting, r.watched, d.order = r.dirty[:0], nil, nil, d.order[:0]
	clear(r.due)
	clear(d.loaded)
	return e, changed
}

// reviewQueued does what the next tick would.
func (d *draft) reviewQueued() {
	r := d.table
	for reviewed := 0; reviewed < len(r.queue); { // a review can queue more
		r.review(r.queue[reviewed], r.Wall().Unix())
		reviewed++
	}
	for _, rec := range r.queue {
		rec.queued = false
	}
	r.queue = nil
}

// packRecords packs the records that this edit has looked up. It opens their buckets, so that no node gets an account without its tokens.
// A settlement in an entry is finalized, because a node that returns may bring another amount.
func (d *draft) packRecords(number uint64) []byte {
	var packer reservations.Packer
	var asks []limiter.Ask
	for _, h := range d.order {
		for _, rec := range d.table.activeAttempts(reservations.NewID(h, 0, 0)) {
			rec.Finalize()
			packer.Add(&rec.Reservation, math.MaxInt32)
			d.packedAs[rec.ID] = number
			asks = d.table.appendBucket(asks, rec)
		}
	}
	buckets := private.Store(d.table.Takes)
	for i := range asks {
		b := buckets.Open(asks[i].Limit, asks[i].Key, store.Find)
		b.Close()
	}
	return packer.Take(nil)
}

func (d *draft) Release(number uint64) {
	d.buckets.Release(number)
	for id, packedAs := range d.packedAs {
		if packedAs <= number {
			delete(d.packedAs, id)
			d.table.remove(d.table.active(id).place)
		}
	}
}

// load copies the attempts of a request from the node's table, once in each edit. It does nothing if r is that table.
func (r *Reservations) load(id reservations.ID) {
	d, h := r.draft, hash(id[:])
	if d == nil || d.loaded[h] {
		return
	}
	d.loaded[h], d.order = true, append(d.order, h)
	for _, rec := range d.base.activeAttempts(id) {
		d.merge(rec)
	}
	for _, at := range d.base.frozen.attempts(h) {
		d.merge(d.base.at(at))
	}
}

// loadFamily is load for the parts of a reservation.
func (r *Reservations) loadFamily(f family) {
	if r.draft == nil {
		return
	}
	base := r.draft.base
	for rec := base.families[f]; rec != nil; rec = rec.sibling {
		r.load(rec.ID)
	}
	for _, at := range base.frozen.partsOf(f) {
		r.load(base.at(at).ID)
	}
}

func (d *draft) merge(from *reservation) {
	r, now := d.table, d.table.Wall().Unix()
	rec := r.getOrCreate(from.ID, from.Request, now)
	isNew := !rec.linked
	rec.Join(&from.Reservation)
	rec.duplicate = rec.duplicate || from.duplicate
	r.restate(rec, now)
	if isNew {
		rec.limit, rec.fresh, rec.refunds, rec.changed, rec.linkedAt = from.limit, from.fresh, from.refunds, from.changed, from.linkedAt
	}
}

// openHolds returns the holds of a key in the node's table, with those of the working copy in place of their earlier versions.
func (d *draft) openHolds(limit, key string) []hold {
	var sum keyShare
	if k := d.base.shares.find(limit, key); k != nil {
		sum.open = k.open
	}
	isCopy := false
	for _, p := range d.table.places {
		if p.rec == nil || p.rec.Key != key || p.rec.Limit != limit {
			continue
		}
		if !isCopy {
			sum.open, isCopy = slices.Clone(sum.open), true
		}
		if earlier := d.base.active(p.rec.ID); earlier != nil && earlier.open.tokens > 0 {
			undone := earlier.open
			undone.tokens = -undone.tokens
			sum.add(undone)
		}
		if p.rec.open.tokens > 0 {
			sum.add(p.rec.open)
		}
	}
	return sum.open
}

// unsettled visits the records of a key that are not final. They must not be changed. Caller holds mu.
func (r *Reservations) unsettled(limit, key string) iter.Seq[*reservation] {
	return func(yield func(*reservation) bool) {
		for rec := r.shares.firstUnsettled(limit, key); rec != nil; rec = rec.nextUnsettled {
			if !yield(rec) {
				return
			}
		}
		if r.draft == nil {
			return
		}
		for rec := r.draft.base.shares.firstUnsettled(limit, key); rec != nil; rec = rec.nextUnsettled {
			if r.active(rec.ID) == nil && !yield(rec) {
				return
			}
		}
	}
}
