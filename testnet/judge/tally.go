package judge

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Sum counts tokens: those that were offered, those that the cluster admitted from the limit itself
// and from backup buckets, and those that ideal buckets would have admitted for the same takes.
type Sum struct{ Offered, Admitted, Backup, Ideal int64 }

// Ratio returns Admitted divided by Ideal, or 1 if both are zero.
func (s Sum) Ratio() float64 {
	if s.Ideal == 0 && s.Admitted == 0 {
		return 1
	}
	return float64(s.Admitted) / float64(s.Ideal)
}

// Tally holds the running totals of a limit, over all its keys. The counts are exact, except that
// an ideal bucket rounds its refill to a billionth of a token.
type Tally struct {
	Sum
	Refused      int64   // tokens that the cluster fell short of ideal buckets, summed over the keys; one key's excess does not offset another's shortfall
	Overdraft    float64 // the deepest debt, in tokens, of a single bucket that had admitted the same takes as the cluster, for any key
	Above, Below int64   // the most tokens admitted above, and below, the ideal buckets in any Window

	more, fewer lowest
}

func (t *Tally) add(at time.Duration, s Sum) {
	before := t.Admitted - t.Ideal
	t.Offered += s.Offered
	t.Admitted += s.Admitted
	t.Backup += s.Backup
	t.Ideal += s.Ideal
	if now := t.Admitted - t.Ideal; now != before {
		t.Above = max(t.Above, t.more.rise(at, before, now))
		t.Below = max(t.Below, t.fewer.rise(at, -before, -now))
	}
}

// lowest tracks the minimum of a running sum over the last Window. It is a queue of the past values
// that are lower than all later ones, so its first element is the minimum.
type lowest []struct {
	until time.Duration
	sum   int64
}

// rise records a change of the running sum, whose old and new values are the parameters before and
// now. It returns how far the new value is above the minimum in the last Window.
func (l *lowest) rise(at time.Duration, before, now int64) int64 {
	q := *l
	for len(q) > 0 && q[len(q)-1].sum >= before {
		q = q[:len(q)-1]
	}
	q = append(q, struct {
		until time.Duration
		sum   int64
	}{at, before})
	for q[0].until < at-Window {
		q = q[1:]
	}
	*l = q
	return now - q[0].sum
}

// bucket holds the reference levels and the counts of one key.
type bucket struct {
	ideal  level // the level of a single bucket that had decided all takes
	real   level // the level of a single bucket that had admitted the same takes as the cluster
	asked  int64 // tokens offered
	missed int64 // tokens that the ideal bucket admitted more than the cluster
}

const (
	mostBuckets = 20_000 // the most keys that an endless run tracks; full buckets are dropped to make room
	sweepEvery  = time.Second
)

// tally records a take from all of these buckets. Like the real ones, the ideal buckets admit it
// together or not at all.
func (o *Observed) tally(ids []ID, t Take) {
	ideal := true
	for _, id := range ids {
		b := o.bucket(id, t.At)
		ideal = ideal && (b == nil || b.ideal.has(t.At, t.Cost))
	}
	for _, id := range ids {
		s, total := Sum{Offered: t.Cost}, o.Tallies[id.Limit]
		switch {
		case t.Backup:
			s.Backup = t.Cost
		case t.Admitted:
			s.Admitted = t.Cost
		}
		if b := o.buckets[id]; b == nil { // the key is not tracked, so assume that an ideal bucket would have decided alike
			s.Ideal = s.Admitted
		} else {
			if ideal {
				b.ideal.force(t.At, t.Cost)
				s.Ideal = t.Cost
			}
			if s.Admitted > 0 {
				total.Overdraft = max(total.Overdraft, b.real.force(t.At, t.Cost))
			}
			total.Refused -= max(0, b.missed)
			b.missed += s.Ideal - s.Admitted
			total.Refused += max(0, b.missed)
			b.asked += t.Cost
		}
		total.add(t.At, s)
	}
}

// bucket returns the bucket of a key, and creates it if necessary. It returns nil if there is no
// room for another one.
func (o *Observed) bucket(id ID, now time.Duration) *bucket {
	if b := o.buckets[id]; b != nil {
		return b
	}
	if o.endless && len(o.buckets) >= mostBuckets {
		o.sweep(now)
		if len(o.buckets) >= mostBuckets {
			return nil
		}
	}
	l := filled(o.Limits[id.Limit].newest, now)
	b := &bucket{ideal: l, real: l}
	o.buckets[id] = b
	return b
}

// sweep drops the keys whose ideal and real levels are both full again, because a new bucket starts
// in the same state.
func (o *Observed) sweep(now time.Duration) {
	if now-o.swept < sweepEvery {
		return
	}
	o.swept = now
	maps.DeleteFunc(o.buckets, func(_ ID, b *bucket) bool {
		b.ideal.advance(now)
		b.real.advance(now)
		return b.ideal.isFull() && b.real.isFull()
	})
}

// Busiest returns the buckets of a limit that were offered the most tokens, in descending order.
// The parameter most caps their number. An empty limit selects all limits.
func (o *Observed) Busiest(limit string, most int) []ID {
	ids := slices.Collect(maps.Keys(o.buckets))
	ids = slices.DeleteFunc(ids, func(id ID) bool { return limit != "" && id.Limit != limit })
	slices.SortFunc(ids, func(a, b ID) int { return cmp.Or(cmp.Compare(o.buckets[b].asked, o.buckets[a].asked), compareID(a, b)) })
	return ids[:min(most, len(ids))]
}

// Left returns the tokens that a single bucket would hold now if it had admitted the same takes as
// the cluster. A negative result is a debt.
func (o *Observed) Left(id ID, now time.Duration) float64 {
	b := o.buckets[id]
	b.real.advance(now)
	return float64(b.real.left) / billion
}
