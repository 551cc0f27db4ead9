package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A coordinator that had a change in a strict bucket without the record that explains it, or the reverse, would lose or repeat that change. So
// until a majority has stored both, they travel only together, in the calls and the journal of node/internal/strict. Gossip withholds them.

// maxCompanions bounds the unconfirmed records that are added to one message. The others follow in the next one.
const maxCompanions = 2000

// Strict is the access of node/internal/strict to the records. It is for use within this module.
type Strict struct{ R *Reservations }

// track is called before this node changes the account of a record. Caller holds mu.
func (r *Reservations) track(rec *reservation) {
	if r.isStrict(rec) && r.isUpgraded() {
		rec.Track()
	}
}

func (r *Reservations) isUpgraded() bool { return r.Upgraded != nil && r.Upgraded() }

// listUnconfirmed follows a change of an account. A record stays listed after it has been forgotten. Caller holds mu.
func (r *Reservations) listUnconfirmed(rec *reservation, listed bool) {
	of := bucketName{rec.Limit, rec.Key}
	switch {
	case listed && r.unconfirmed[of] == nil:
		r.unconfirmed[of] = map[Part]*reservation{rec.ID: rec}
	case listed:
		r.unconfirmed[of][rec.ID] = rec
	case len(r.unconfirmed) > 0:
		if delete(r.unconfirmed[of], rec.ID); len(r.unconfirmed[of]) == 0 {
			delete(r.unconfirmed, of)
		}
	}
}

// Withholds reports whether gossip must not send a bucket yet. The caller holds the lock of the Reservations.
func (s Strict) Withholds(limit, key string) bool {
	return len(s.R.unconfirmed) > 0 && s.R.unconfirmed[bucketName{limit, key}] != nil
}

// awaitsRenewal reports whether a settled reservation may have been renewed by a record that gossip withholds. If the coordinator got the settlement
// alone, it would give the renewed estimate to others. Caller holds mu.
func (r *Reservations) awaitsRenewal(rec *reservation) bool {
	if _, settled := rec.Used(); len(r.unconfirmed) == 0 || !settled || rec.Request != reservations.Reserve || rec.isFinal() {
		return false
	}
	isWithheld := func(s reservations.Share) bool { return Strict{r}.Withholds(s.Limit, rec.Key) }
	return isWithheld(reservations.Share{Limit: rec.Limit}) || slices.ContainsFunc(rec.Split.All(), isWithheld)
}

// Pending returns some records that have been unconfirmed for so many nanoseconds, as asks for their buckets. It releases those that no
// coordinator will confirm, because their limit is no longer strict or an older node has joined.
func (s Strict) Pending(age int64) (buckets []limiter.Ask) {
	r, count := s.R, 0
	r.mu.Lock()
	defer r.mu.Unlock()
	for of, records := range r.unconfirmed {
		l, due := r.Takes.Find(of.limit), false
		for _, rec := range records {
			if l == nil || !l.Strict || !r.isUpgraded() {
				r.confirm(rec, &rec.Reservation)
			} else if due = r.local()-rec.changed >= age; due {
				break
			}
		}
		if due {
			buckets = append(buckets, limiter.Ask{Key: of.key, Decision: limiter.Decision{Limit: l}})
			if count += 1 + len(records); count >= maxCompanions {
				break
			}
		}
	}
	return buckets
}

// Companions returns how many unconfirmed records Pack would add.
func (s Strict) Companions(asks []limiter.Ask, parts []Part) (most int) {
	s.R.mu.Lock()
	defer s.R.mu.Unlock()
	parts = s.R.withRelatives(parts)
	for _, a := range s.R.appendBuckets(slices.Clip(asks), parts) {
		most = max(most, len(s.R.unconfirmed[bucketName{a.Limit.Name, a.Key}]))
	}
	return max(0, most-len(parts))
}

// appendBuckets appends the buckets that records have changed. Caller holds mu.
func (r *Reservations) appendBuckets(asks []limiter.Ask, parts []Part) []limiter.Ask {
	for _, id := range parts {
		if rec := r.peek(id); rec != nil {
			asks = r.appendBucket(asks, rec)
		}
	}
	return asks
}

func (r *Reservations) appendBucket(asks []limiter.Ask, rec *reservation) []limiter.Ask {
	l := r.Takes.Find(rec.Limit)
	if l == nil || rec.Apart {
		return asks
	}
	if l.Previous() != nil && rec.made() < l.Start().Unix() {
		asks = append(asks, limiter.Ask{Key: rec.Key, Decision: limiter.Decision{Limit: l.Previous()}})
	}
	return append(asks, limiter.Ask{Key: rec.Key, Decision: limiter.Decision{Limit: l}})
}

// Pack returns buckets and records as of one moment. Each record brings its bucket, and each bucket its unconfirmed records.
func (s Strict) Pack(asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	s.R.mu.Lock()
	defer s.R.mu.Unlock()
	return s.R.packTogether(new(reservations.Packer), asks, parts)
}

// PackShared is Pack for a message to the coordinator. If this node has only settled a strict reservation, that is all that it sends.
func (s Strict) PackShared(asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	r, packer := s.R, new(reservations.Packer)
	r.mu.Lock()
	defer r.mu.Unlock()
	parts = slices.DeleteFunc(slices.Clone(parts), func(id Part) bool {
		rec := r.peek(id)
		if rec == nil || rec.Apart || !r.isStrict(rec) || rec.AppliedBy(r.Writer) || rec.Split != nil || !r.isUpgraded() {
			return false
		}
		used, settled := rec.Used()
		bare := reservations.Reservation{ID: id}
		return settled && bare.Settle(used) && packer.Add(&bare, 1<<30)
	})
	return r.packTogether(packer, asks, parts)
}

// PackPending is Pack for all that is unconfirmed. The caller holds the lock of the Reservations.
func (s Strict) PackPending() (buckets, records []byte) {
	var asks []limiter.Ask
	for of := range s.R.unconfirmed {
		if l := s.R.Takes.Find(of.limit); l != nil && len(asks) < maxCompanions {
			asks = append(asks, limiter.Ask{Key: of.key, Decision: limiter.Decision{Limit: l}})
		}
	}
	return s.R.packTogether(new(reservations.Packer), asks, nil)
}

func (r *Reservations) packTogether(packer *reservations.Packer, asks []limiter.Ask, parts []Part) (buckets, records []byte) {
	asks, parts = limiter.AppendFollowers(r.Takes, slices.Clip(asks), asks), r.withRelatives(parts)
	if len(parts)+len(r.unconfirmed) == 0 {
		return r.Takes.PackAsks(asks), packer.Take(nil)
	}
	asks, packed, seen := r.appendBuckets(slices.Clip(asks), parts), map[Part]bool{}, map[bucketName]bool{}
	for _, id := range parts {
		if rec := r.peek(id); rec != nil && !packed[id] {
			packed[id] = packer.Add(&rec.Reservation, 1<<30)
		}
	}
	for i := 0; i < len(asks); i++ { // a head can add its bucket
		a := asks[i]
		of := bucketName{a.Limit.Name, a.Key}
		if seen[of] {
			continue
		}
		seen[of] = true
		for id, rec := range r.unconfirmed[of] {
			if len(packed) >= len(parts)+maxCompanions {
				break
			}
			if !packed[id] {
				packed[id], asks = packer.Add(&rec.Reservation, 1<<30), r.appendBucket(asks, rec)
				if head := r.headOf(rec); head != nil && !packed[head.ID] {
					packed[head.ID], asks = packer.Add(&head.Reservation, 1<<30), r.appendBucket(asks, head)
				}
			}
		}
	}
	return r.Takes.PackAsks(asks), packer.Take(nil)
}

// PackConfirmed returns those of some records that may travel alone.
func (s Strict) PackConfirmed(parts []Part) []byte {
	var packer reservations.Packer
	s.R.mu.Lock()
	defer s.R.mu.Unlock()
	for _, id := range s.R.withRelatives(parts) {
		if rec := s.R.peek(id); rec != nil && !rec.Unconfirmed() {
			packer.Add(&rec.Reservation, 1<<30)
		}
	}
	return packer.Take(nil)
}

// Confirm records that a majority has stored a batch that this node has packed or merged.
func (s Strict) Confirm(records []byte) {
	if len(records) == 0 {
		return
	}
	s.R.mu.Lock()
	defer s.R.mu.Unlock()
	_ = reservations.Each(records, func(stored *reservations.Reservation) { // it is valid
		if rec := s.R.unconfirmed[bucketName{stored.Limit, stored.Key}][stored.ID]; rec != nil {
			s.R.confirm(rec, stored)
		}
	})
}

func (r *Reservations) confirm(rec *reservation, stored *reservations.Reservation) {
	if rec.Confirm(stored) && rec.place != 0 {
		r.touch(rec, true)
		r.note(rec, r.local())
	}
	r.listUnconfirmed(rec, rec.Unconfirmed())
}

// Merge merges the result of Pack in one step, and returns the records in it. The coordinator corrects their buckets in the same step. It returns
// an error if anything that belongs to a strict limit was not kept.
func (s Strict) Merge(buckets, records []byte) (parts []Part, err error) {
	r, now := s.R, s.R.Wall().Unix()
	var all []*reservations.Reservation
	if len(records) == 0 {
		return nil, r.Takes.StoreStrict(buckets)
	} else if err := reservations.Each(records, func(in *reservations.Reservation) { all = append(all, in) }); err != nil {
		return nil, err
	}
	coordinates, _ := r.Takes.Coordinates()
	r.mu.Lock()
	defer r.mu.Unlock()
	cancel := r.cancelForgotten(all, now)
	if err := r.Takes.StoreStrict(buckets); err != nil {
		return nil, err
	}
	for _, in := range all {
		if parts = append(parts, in.ID); !r.joinLocked(in, now, false, func(uint32) {}) {
			err = errNotKept
		}
	}
	if parts = append(parts, cancel()...); coordinates {
		r.correct(parts, now)
	}
	return parts, err
}

// Correct applies all that the records of strict limits owe. A new coordinator calls it before its first decision.
func (s Strict) Correct(term uint64) {
	r := s.R
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = term
	var parts []Part
	for rec := range r.unapplied {
		parts = append(parts, rec.ID)
	}
	for _, rec := range r.queue {
		parts = append(parts, rec.ID)
	}
	r.correct(parts, r.Wall().Unix())
}

// correct reviews records and their other attempts. Charges come first, because a credit stops at a usage of zero. Caller holds mu.
func (r *Reservations) correct(parts []Part, now int64) {
	parts = slices.Clip(parts)
	for _, id := range parts {
		for _, rec := range r.activeAttempts(id) {
			r.resolveChain(rec, now, false)
			parts = rec.appendRelatives(parts)
		}
	}
	for _, credits := range []bool{false, true} {
		for _, id := range parts {
			for _, rec := range r.activeAttempts(id) {
				if more := rec.Target(now) - rec.Net(); more != 0 && more < 0 == credits {
					r.review(rec, now)
				}
			}
		}
	}
}
