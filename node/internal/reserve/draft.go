package reserve

import (
	"iter"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

// Draft is the working copy in which the leader of strict limits executes requests before the Raft
// log commits them. An edit is the change that one log entry makes. It is not safe for concurrent use.
//
// It has a second Reservations table, which copies a record from the node's own table when it first
// looks the record up. That second table does no periodic work, and holds a record only until its
// last change is committed.
type Draft struct {
	table   *Reservations // the second table
	base    *Reservations // the node's own table, which is locked during an edit
	buckets store.Draft

	loaded   map[hash]bool   // the requests whose records the current edit has looked up
	order    []hash          // the keys of the map above, in the order of their lookups
	packedAs map[Part]uint64 // for each record, the number of the last edit that has packed it
}

// NewDraft returns an empty working copy.
func (r *Reservations) NewDraft() *Draft {
	d := &Draft{base: r, loaded: map[hash]bool{}, packedAs: map[Part]uint64{}}
	cfg := r.Config
	cfg.Writer = store.DraftWriter(cfg.Writer)
	cfg.Journal = nil
	freedBy := func(l *limiter.Limit, key string, tokens int64) (time.Time, bool) {
		return d.table.FreedBy(l, key, tokens)
	}
	cfg.Takes = cfg.Takes.WithStore(cfg.Takes.Store().WithDraft(&d.buckets), freedBy)
	d.table = New(cfg)
	d.table.draft = d
	d.table.counts = r.counts
	d.table.bounds = r.bounds
	return d
}

// committed returns the node's own table. That is r, unless r is the table of a working copy.
func (r *Reservations) committed() *Reservations {
	if r.draft != nil {
		return r.draft.base
	}
	return r
}

// Edit calls the function change with a table whose field Takes is the working
// copy's limiter. It returns all buckets and records that the function has used, and whether a
// record has changed. The node's own records are locked during the call. The parameter number must
// increase with each call.
func (d *Draft) Edit(number uint64, change func(*Reservations)) (e Effects, changed bool) {
	r, base := d.table, d.base
	base.mu.Lock()
	defer base.mu.Unlock()
	base.noteLimits(base.Takes.InForce())
	r.limits = base.limits
	r.limitsBefore = base.limitsBefore
	r.limitsChanged = base.limitsChanged
	r.erased = base.erased

	change(r)
	d.reviewQueued()
	changed = len(r.dirty) > 0
	e.Records = d.packRecords(number)
	e.Buckets = d.buckets.Pack(number)

	// The working copy has no ticks and no gossip, so discard the work that was queued for them.
	for _, at := range r.dirty {
		r.places[at].dirty = false
	}
	r.dirty = r.dirty[:0]
	r.awaiting = nil
	r.watched = nil
	clear(r.due)

	d.order = d.order[:0]
	clear(d.loaded)
	return e, changed
}

// reviewQueued applies the charges and refunds that the queued records still require, as the next
// tick would in the node's own table.
func (d *Draft) reviewQueued() {
	r := d.table
	for reviewed := 0; reviewed < len(r.queue); { // a review can queue more records
		r.review(r.queue[reviewed], r.Wall().Unix())
		reviewed++
	}
	for _, rec := range r.queue {
		rec.queued = false
	}
	r.queue = nil
}

// packRecords encodes the records that this edit has looked up, for its Raft log entry. It opens
// their buckets, which puts those into the entry too, so that no node gets a record without the
// bucket changes that it accounts for. It marks the settled amounts as final, so that they outrank
// a different amount that a rejoining node may bring.
func (d *Draft) packRecords(number uint64) []byte {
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
	buckets := d.table.Takes.Store()
	for i := range asks {
		b := buckets.Open(asks[i].Limit, asks[i].Key, store.Find)
		b.Close()
	}
	return packer.Take(nil)
}

// Release discards the effects of the edits up to number, once they have been applied to the node's own table.
func (d *Draft) Release(number uint64) {
	d.buckets.Release(number)
	for id, packedAs := range d.packedAs {
		if packedAs <= number {
			delete(d.packedAs, id)
			d.table.remove(d.table.active(id).place)
		}
	}
}

// load copies all attempts of a request from the node's own table into the working copy, once per
// edit. It does nothing unless r is the table of a working copy.
func (r *Reservations) load(id reservations.ID) {
	d := r.draft
	h := hash(id[:])
	if d == nil || d.loaded[h] {
		return
	}
	d.loaded[h] = true
	d.order = append(d.order, h)
	for _, rec := range d.base.activeAttempts(id) {
		d.merge(rec)
	}
	for _, at := range d.base.frozen.attempts(h) {
		d.merge(d.base.at(at))
	}
}

// loadFamily calls load for all parts of a reservation.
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

// merge merges a record of the node's own table into the working copy.
func (d *Draft) merge(from *reservation) {
	r := d.table
	now := r.Wall().Unix()
	rec := r.getOrCreate(from.ID, from.Request, now)
	isNew := !rec.linked
	rec.Join(&from.Reservation)
	rec.duplicate = rec.duplicate || from.duplicate
	r.restate(rec, now)
	if isNew {
		rec.limit, rec.fresh = from.limit, from.fresh
		rec.refunds = from.refunds
		rec.changed, rec.linkedAt = from.changed, from.linkedAt
	}
}

// openHolds returns the tokens that a key's open reservations hold, by deadline. If both the
// working copy and the node's own table have a record, it uses the working copy's version.
func (d *Draft) openHolds(limit, key string) []hold {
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
			sum.open = slices.Clone(sum.open)
			isCopy = true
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

// unsettled iterates over the records of a key that may still change their bucket. In the leader's
// working copy, it includes those of the node's own table. The records must not be changed. Caller
// holds mu.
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
