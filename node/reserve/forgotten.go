package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// movement is tokens that one writer has given back to a bucket, and taken from it.
type movement struct{ given, taken int64 }

func (m *movement) add(given, taken int64) { m.given, m.taken = m.given+given, m.taken+taken }

type bucketWriter struct {
	limit  *limiter.Limit
	key    string
	writer crdt.Writer
}

// cancelForgotten handles unconfirmed records that arrive after the cluster has forgotten them, from a coordinator that was cut off for that long.
// The cluster has finished those calls without it, except for charges, which need no coordinator. So the result, which is called after the merge,
// undoes what that has added to the slots of their writers, as far as no other record explains it. Caller holds mu.
func (r *Reservations) cancelForgotten(all []*reservations.Reservation, now int64) (afterMerge func()) {
	isForgotten := func(in *reservations.Reservation) bool {
		return now > in.KeptUntil() && in.Request != reservations.Charge && r.peek(in.ID) == nil
	}
	if !slices.ContainsFunc(all, isForgotten) {
		return func() {}
	}
	type amounts struct{ forgotten, explained movement }
	writers := map[bucketWriter]amounts{}
	for _, in := range all {
		l := r.Takes.Find(in.Limit)
		if !in.Unconfirmed() || l == nil || l.Holding(in.Counter()) == nil {
			continue
		}
		for _, s := range in.Account() {
			of := bucketWriter{l.Holding(in.Counter()), in.Key, s.Writer}
			a, seen := writers[of]
			if !seen {
				a.explained = r.movedInBucket(of)
			}
			if isForgotten(in) {
				given := min(s.P, in.UnconfirmedTokens()) // a refund follows its estimate
				a.forgotten.add(given, min(s.N, in.UnconfirmedTokens()-given))
			} else {
				known := r.movedForRecord(in.ID, s.Writer)
				a.explained.add(max(0, s.P-known.given), max(0, s.N-known.taken))
			}
			writers[of] = a
		}
	}
	return func() {
		for of, a := range writers {
			m := r.movedInBucket(of)
			if more := min(a.forgotten.given, max(0, m.given-a.explained.given)) - min(a.forgotten.taken, max(0, m.taken-a.explained.taken)); more > 0 {
				r.Takes.TakeBack(of.limit, of.key, more, limiter.Refunds{})
			} else if more < 0 {
				r.Takes.Refund(of.limit, of.key, -more, new(limiter.Refunds))
			}
		}
	}
}

func (r *Reservations) movedInBucket(of bucketWriter) (m movement) {
	_, b := r.Takes.CopyBucket(of.limit, of.key)
	for _, s := range b.Slots() {
		if s.Writer == of.writer && s.Opener() == s.SlotID && !s.IsNote() {
			m.add(s.P/int64(crdt.Token), s.N/int64(crdt.Token))
		}
	}
	return m
}

func (r *Reservations) movedForRecord(id Part, writer crdt.Writer) (m movement) {
	if rec := r.peek(id); rec != nil {
		for _, s := range rec.Account() {
			if s.Writer == writer {
				m.add(s.P, s.N)
			}
		}
	}
	return m
}
