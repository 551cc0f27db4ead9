package reserve

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

// This file has the methods through which the log of strict limits reads and changes a node's
// records and buckets.

// Effects holds the buckets and reservation records that an edit has produced, encoded in the
// gossip format.
type Effects struct{ Buckets, Records []byte }

// IsEmpty reports whether there is nothing to merge.
func (e Effects) IsEmpty() bool { return len(e.Buckets)+len(e.Records) == 0 }

// Apply merges committed effects in one step, and returns an error unless it has stored all of
// them. If the parameter spread is set, the node also gossips them.
func (r *Reservations) Apply(e Effects, made time.Time, spread bool) error {
	_, err := r.merge(e, made, origin{isStored: true, spreads: spread, isLogged: true})
	return err
}

// Owed returns the IDs of the records that are waiting for the leader to apply them to a
// bucket. The parameter most limits the length of the result.
func (r *Reservations) Owed(most int) (parts []Part) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for rec := range r.unapplied {
		if len(parts) == most {
			break
		}
		if rec.KeptUntil() < r.horizon.at.Load() { // an earlier leader has applied it, and the next tick forgets it
			continue
		}
		if r.isStrict(rec) || r.awaitsSplit(rec) && r.mayBeStrict(rec) {
			parts = append(parts, rec.ID)
		}
	}
	return parts
}

// merge merges buckets and records under one lock, and returns the IDs of the records. It returns
// an error if the records are malformed, or if a bucket could not be stored.
func (r *Reservations) merge(e Effects, made time.Time, from origin) (parts []Part, err error) {
	buckets := store.Committed{Batch: e.Buckets, Made: made, Spread: from.spreads}
	if len(e.Records) == 0 {
		return nil, r.Takes.Store().MergeCommitted(buckets)
	}
	var all []*reservations.Reservation
	if err := reservations.Each(e.Records, func(in *reservations.Reservation) { all = append(all, in) }); err != nil {
		return nil, err
	}
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Takes.Store().MergeCommitted(buckets); err != nil {
		return nil, err
	}
	for _, in := range all {
		parts = append(parts, in.ID)
		r.joinLocked(in, now, from, func(uint32) {})
	}
	return parts, nil
}

// MergeLogged merges the result of PackLogged under one lock, and returns the IDs of the records in it. It
// returns an error if anything that belongs to a strict limit could not be stored.
func (r *Reservations) MergeLogged(buckets, records []byte) (parts []Part, err error) {
	return r.merge(Effects{Buckets: buckets, Records: records}, r.Wall(), origin{isLogged: true})
}

// PackLogged encodes the buckets of the given asks and the records with the given IDs as one consistent
// snapshot. It includes the rest of their spending chains, and the bucket of each record.
func (r *Reservations) PackLogged(asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var packer reservations.Packer
	asks = r.Takes.AppendFollowers(slices.Clip(asks), asks)
	packed := map[Part]bool{}
	for _, id := range r.withRelatives(parts) {
		if rec := r.peek(id); rec != nil && !packed[id] {
			packed[id] = packer.Add(&rec.Reservation, math.MaxInt32)
			asks = r.appendBucket(asks, rec)
		}
	}
	return r.Takes.PackAsks(asks), packer.Take(nil)
}

// appendBucket appends the buckets that a record may have changed.
func (r *Reservations) appendBucket(asks []limiter.Ask, rec *reservation) []limiter.Ask {
	l := r.Takes.Find(rec.Limit)
	if l == nil || rec.Apart {
		return asks
	}
	if l.Previous() != nil && rec.made() < l.Start().Unix() {
		asks = append(asks, limiter.Ask{Key: rec.bucketKey(), Decision: limiter.Decision{Limit: l.Previous()}})
	}
	if rec.inOverflow() {
		asks = append(asks, limiter.Ask{Key: rec.bucketKey(), Decision: limiter.Decision{Limit: l}})
	}
	return append(asks, limiter.Ask{Key: rec.Key, Decision: limiter.Decision{Limit: l}})
}
