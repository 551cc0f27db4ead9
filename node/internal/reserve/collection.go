package reserve

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

// Items is all reservations as a collection (node/internal/replica).
type Items struct {
	r      *Reservations
	packer reservations.Packer
	keys   bool // it has the records of idempotency keys instead
}

// Items makes the collection.
func (r *Reservations) Items() *Items { return &Items{r: r} }

// Items makes the collection of the records of idempotency keys.
func (k Keyed) Items() *Items { return &Items{r: k.R, keys: true} }

func (c *Items) has(p place) bool { return p.isUsed() && p.keyed == c.keys }

// Lock and Unlock guard reservations, and that bucket and account change as one.
func (r *Reservations) Lock()   { r.mu.Lock() }
func (r *Reservations) Unlock() { r.mu.Unlock() }

// Drain appends the reservations that were changed here since the last time, in two steps: charges go out before the reservation that
// records them, and credits after it (see apply.go). Caller holds the lock, so none of them changes meanwhile.
func (c *Items) Drain(ids []uint32, last bool) []uint32 {
	for _, at := range c.r.dirty {
		if p := &c.r.places[at]; p.dirty && p.charged == last && c.has(*p) {
			p.dirty, p.charged = false, false
			ids = append(ids, at)
		}
	}
	if last {
		c.r.dirty = append([]uint32(nil), slices.DeleteFunc(c.r.dirty, func(at uint32) bool { return !c.r.places[at].dirty })...)
	}
	return ids
}

// Pack appends a batch with the leading reservations. Caller holds the lock.
func (c *Items) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	return c.pack(dst, ids, max, func(*reservation) bool { return true })
}

// PackFor is Pack for gossip, which has separate collections for reservations and idempotency keys.
func (c *Items) PackFor(dst []byte, ids []uint32, max, _ int) ([]byte, int) {
	return c.pack(dst, ids, max, func(rec *reservation) bool { return c.has(c.r.places[rec.place]) })
}

func (c *Items) pack(dst []byte, ids []uint32, max int, wanted func(*reservation) bool) ([]byte, int) {
	covered := 0
	for _, place := range ids {
		if rec := c.r.at(place); rec != nil && wanted(rec) && !c.packer.Add(&rec.Reservation, max) {
			break
		}
		covered++
	}
	return c.packer.Take(dst), covered
}

// Join takes in a peer's batch.
func (c *Items) Join(batch []byte, learnt func(id uint32)) error {
	return c.r.joinBatch(batch, false, learnt)
}

// joinBatch joins a batch. What came from a store is to be told to peers.
func (r *Reservations) joinBatch(batch []byte, stored bool, learnt func(id uint32)) error {
	now := r.Wall().Unix()
	return reservations.Each(batch, func(in *reservations.Reservation) { r.join(in, now, stored, learnt) })
}

func (r *Reservations) join(in *reservations.Reservation, now int64, stored bool, learnt func(id uint32)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joinLocked(in, now, origin{isStored: stored, spreads: stored}, learnt)
}

// origin says where a copy of a record comes from.
type origin struct {
	isStored bool // from a store, the journal or the log, so it may be of any age
	spreads  bool // peers are told what it adds
	isLogged bool // a leader has admitted it. Rejecting it would stop the log, whose progress is what frees room
}

// joinLocked merges a copy of a record. Caller holds mu.
func (r *Reservations) joinLocked(in *reservations.Reservation, now int64, from origin, learnt func(id uint32)) {
	if early(&in.ID, now) && !from.isLogged {
		r.counts.early.Add(1)
		r.Dropped.Record(dropped.ReservationInvalid, "id", idText(in.ID), "ends", time.Unix(in.ID.Deadline(), 0).UTC())
		return
	}
	_, isNormalized := in.ID.Made() // the first release kept the key as a caller wrote it. Any other may be from before an edit of the key
	if l := r.Takes.Find(in.Limit); l != nil && !isNormalized {
		in.Key = l.Stored(in.Key)
	}
	if r.isErased(in) {
		return
	}
	if now > in.KeptUntil() && !r.takesLate(in, now, from.isStored) {
		return
	}
	at := r.placeOf(in.ID)
	known := r.at(at)
	hasNoRoom := known == nil && !from.isLogged && !r.admits(in)
	isForged := known != nil && known.Request != in.Request
	if hasNoRoom || isForged {
		r.counts.noMemory.Add(1)
		r.Dropped.Record(dropped.ReservationNoMemory, "id", idText(in.ID), "held", r.held.Load())
		return
	}
	if r.places[at].call != 0 && !known.Join(in) { // that is a copy, so the record stays frozen
		return
	}
	rec := r.getOrCreate(in.ID, in.Request, now)
	if known == nil && now > in.KeptUntil() && r.endsByHorizon(in) && !r.isOrdinaryEstimate(in) {
		rec.keptUntil = 0
		r.listOverdue(rec.place)
		if r.horizon.at.Load() == 0 { // without a saved horizon, only such a record tells this node of the outage
			r.horizon.grace = maxGrace
		}
		if !r.caughtUp() && in.Target(now) != in.Net() {
			r.horizon.retention = lateRetention
		}
	}
	if rec.linked && in.Limit > rec.Limit { // the id was forged, and Join moves it to the other limit
		r.unlink(rec)
	}
	changesKind := known != nil && !rec.Tagged() && in.Tagged() // gossip does not repeat what it sent as the other kind
	wasPlaceholder := known != nil && !rec.Known()
	if !rec.Join(in) {
		return
	}
	if wasPlaceholder || now > in.KeptUntil() {
		r.voidIfWithdrawn(rec, now)
	}
	r.voidDuplicates(rec)
	r.expireDuplicates(rec)
	r.restate(rec, now)
	rec.changed = r.local()
	r.resave(rec)
	if from.spreads || changesKind {
		r.touch(rec, false)
	}
	learnt(rec.place)
	if known != nil || rec.Split != nil || !r.freeze(rec) { // a full sync or a load is faster than the ticks
		r.enqueue(rec)
	}
}

// Scan appends reservations from a place on.
func (c *Items) Scan(from uint32, ids []uint32, max int) ([]uint32, uint32) {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	if from == 0 {
		from = 1
	}
	for ; int(from) < len(c.r.places); from++ {
		if max--; max < 0 {
			return ids, from
		}
		if c.has(c.r.places[from]) {
			ids = append(ids, from)
		}
	}
	return ids, 0
}

// Sums hashes all records. The state is 0 for those that have changed recently on this node, and for those near their end: clocks differ, so another
// node may have forgotten them.
func (c *Items) Sums(_ crdt.Readings, each func(id uint32, name, state uint64)) {
	r, now, local := c.r, c.r.Wall().Add(reservations.Kept/2).Unix(), c.r.local()
	r.sums(c.has, func(rec *reservation) bool {
		return local-rec.changed >= int64(r.Quiet) && now <= rec.KeptUntil()
	}, each)
}

// sums hashes the records in the places that has selects, with the state 0 unless includes returns true. Both are called under the lock.
func (r *Reservations) sums(has func(place) bool, includes func(*reservation) bool, each func(id uint32, name, state uint64)) {
	for from, more := 1, true; more; from += lookedAtOnce {
		r.mu.Lock()
		end := min(from+lookedAtOnce, len(r.places))
		for place := from; place < end; place++ {
			if !has(r.places[place]) {
				continue
			}
			rec := r.at(uint32(place))
			name := xxhash.Sum64(rec.ID[:])
			var state uint64
			if includes(rec) {
				state = sumReservation(&rec.Reservation, name)
			}
			each(uint32(place), name, state)
		}
		more = end < len(r.places)
		r.mu.Unlock()
	}
}

// sumReservation hashes the state of a record. Nodes compare the result, so it is part of the
// protocol: an estimate of 0 counts as the one token that its encoding has.
func sumReservation(rec *reservations.Reservation, key uint64) uint64 {
	used, _ := rec.Used()
	sum := crdt.Mix(key, uint64(used)) + crdt.Mix(crdt.HashKey(rec.Limit, rec.Key), crdt.Mix(xxhash.Sum64String(rec.Node), uint64(max(1, rec.Cost))))
	for _, s := range rec.Account() { // added up: their order is each node's own
		sum += crdt.Mix(uint64(s.Writer), crdt.Mix(uint64(s.P), uint64(s.N)))
	}
	if rec.Split != nil {
		sum += xxhash.Sum64(rec.Split.Append(nil))
	}
	return crdt.Mix(sum+wire.Bit(rec.Void), key)
}
