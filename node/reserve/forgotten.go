package reserve

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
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

// stranded is the unconfirmed changes of one writer in one bucket.
type stranded struct {
	forgotten []*reservations.Reservation
	explained movement // what this node's bucket had, and what records that are still remembered add to that
}

// cancelForgotten handles unconfirmed records from before the horizon, which come from a coordinator that was cut off for that long. The cluster
// has finished those calls without it. So the result, which is called after the merge, cancels what they have added to this node's buckets.
// It returns the records of that. Caller holds mu.
func (r *Reservations) cancelForgotten(all []*reservations.Reservation, now int64) (afterMerge func() []Part) {
	isForgotten := func(in *reservations.Reservation) bool {
		return in.KeptUntil() < r.horizon.at.Load() && r.peek(in.ID) == nil
	}
	if !slices.ContainsFunc(all, isForgotten) {
		return func() []Part { return nil }
	}
	writers := map[bucketWriter]*stranded{}
	for _, in := range all {
		l := r.Takes.Find(in.Limit)
		if !in.Unconfirmed() || l == nil || l.Holding(in.Counter()) == nil {
			continue
		}
		for _, s := range in.Account() {
			of := bucketWriter{l.Holding(in.Counter()), in.Key, s.Writer}
			if writers[of] == nil {
				writers[of] = &stranded{explained: r.movedInBucket(of)}
			}
			if w := writers[of]; isForgotten(in) {
				w.forgotten = append(w.forgotten, in)
			} else {
				var known movement
				if rec := r.peek(in.ID); rec != nil {
					known = movedBy(&rec.Reservation, s.Writer)
				}
				w.explained.add(max(0, s.P-known.given), max(0, s.N-known.taken))
			}
		}
	}
	return func() (parts []Part) {
		for of, w := range writers {
			if more := w.toCancel(of.writer, r.movedInBucket(of)); more != 0 {
				parts = append(parts, r.recordCancellation(of, w.forgotten[0], more, now))
			}
		}
		return parts
	}
}

// toCancel returns the tokens to charge, given the writer's slot after the merge. A journal does not say what was confirmed, but the changes that
// the cluster lacked are the writer's latest ones. Charges stay, because they need no coordinator.
func (w *stranded) toCancel(writer crdt.Writer, merged movement) (more int64) {
	slices.SortFunc(w.forgotten, func(a, b *reservations.Reservation) int {
		return cmp.Or(cmp.Compare(b.TakenAt(), a.TakenAt()), bytes.Compare(a.ID[:], b.ID[:]))
	})
	news := movement{max(0, merged.given-w.explained.given), merged.taken - w.explained.taken}
	for _, in := range w.forgotten {
		m := movedBy(in, writer)
		given := min(m.given, in.UnconfirmedTokens()) // a refund follows its estimate
		taken := min(m.taken, in.UnconfirmedTokens()-given)
		if taken > news.taken { // the cluster had the estimate
			taken = max(0, min(taken-in.Cost, news.taken))
		}
		given = min(given, news.given)
		if news.add(-given, -taken); in.Request != reservations.Charge {
			more += given - taken
		}
	}
	return more
}

// recordCancellation leaves a charge or a credit for the coordinator to apply. Other nodes that notice the same changes make attempts of the same
// request, so it counts once.
func (r *Reservations) recordCancellation(of bucketWriter, latest *reservations.Reservation, more, now int64) Part {
	request, tokens := reservations.Charge, min(max(more, -more), crdt.MaxUsed)
	if more < 0 {
		request = reservations.Credit
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "cancel %x %x", latest.ID, of.writer))
	rec := r.getOrCreate(reservations.NewID([12]byte(sum[:]), now, now+1), request, now)
	rec.Estimate = crdt.Estimate{Limit: latest.Limit, Key: of.key, Node: r.Node, Cost: tokens}
	rec.Settle(tokens)
	r.open(rec, source{takenAt: r.takenAt(of.limit, of.key, now), counter: latest.Counter()}, 0, now)
	r.voidDuplicates(rec)
	return rec.ID
}

// cancelsInPrevious reports whether a record is a cancellation for the window that ended before it was made.
func cancelsInPrevious(l *limiter.Limit, rec *reservation) bool {
	return l.Strict && rec.Request != reservations.Reserve && l.Previous() != nil && l.Holding(rec.Counter()) == l.Previous()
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

func movedBy(rec *reservations.Reservation, writer crdt.Writer) (m movement) {
	for _, s := range rec.Account() {
		if s.Writer == writer {
			m.add(s.P, s.N)
		}
	}
	return m
}
