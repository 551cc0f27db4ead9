package reserve

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
)

func init() { private.StateOf = func(r any) private.State { return state{r.(*Reservations)} } }

// state implements private.State, through which the log of strict limits reads and changes a node's
// records and buckets.
type state struct{ r *Reservations }

func (s state) Apply(e private.Effects, made time.Time, spread bool) error {
	_, err := s.r.merge(e, made, origin{isStored: true, spreads: spread, isLogged: true})
	return err
}

func (s state) Owed(most int) (parts []Part) {
	r := s.r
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
func (r *Reservations) merge(e private.Effects, made time.Time, from origin) (parts []Part, err error) {
	buckets := store.Committed{Batch: e.Buckets, Made: made, Spread: from.spreads}
	if len(e.Records) == 0 {
		return nil, private.Of(r.Takes).Store().MergeCommitted(buckets)
	}
	var all []*reservations.Reservation
	if err := reservations.Each(e.Records, func(in *reservations.Reservation) { all = append(all, in) }); err != nil {
		return nil, err
	}
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := private.Of(r.Takes).Store().MergeCommitted(buckets); err != nil {
		return nil, err
	}
	for _, in := range all {
		parts = append(parts, in.ID)
		r.joinLocked(in, now, from, func(uint32) {})
	}
	return parts, nil
}

// Strict gives package node/internal/strict access to the records. It is for use within this module.
type Strict struct{ R *Reservations }

// Merge merges the result of Pack under one lock, and returns the IDs of the records in it. It
// returns an error if anything that belongs to a strict limit could not be stored.
func (s Strict) Merge(buckets, records []byte) (parts []Part, err error) {
	return s.R.merge(private.Effects{Buckets: buckets, Records: records}, s.R.Wall(), origin{isLogged: true})
}

// Pack encodes the buckets of the given asks and the records with the given IDs as one consistent
// snapshot. It includes the rest of their spending chains, and the bucket of each record.
func (s Strict) Pack(asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	r := s.R
	r.mu.Lock()
	defer r.mu.Unlock()
	var packer reservations.Packer
	asks = limiter.AppendFollowers(r.Takes, slices.Clip(asks), asks)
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
