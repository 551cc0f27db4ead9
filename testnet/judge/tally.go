package judge

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Sum is tokens: offered, admitted by the cluster from the limit itself and from backups, and
// what ideal buckets would have admitted of the same takes.
type Sum struct{ Offered, Admitted, Backup, Ideal int64 }

// Ratio is admitted against ideal; 1 where neither admitted anything.
func (s Sum) Ratio() float64 {
	if s.Ideal == 0 && s.Admitted == 0 {
		return 1
	}
	return float64(s.Admitted) / float64(s.Ideal)
}

// Tally is what came of a limit so far, all its keys together. Tokens are counted; of the ideal bucket only what rounding
// its refill to a billionth of a token costs is missing.
type Tally struct {
	Sum
	Refused      int64   // of what one bucket a key would have admitted: no key makes up for another
	Overdraft    float64 // how far below zero one bucket would have been at worst, in tokens, of the worst key
	Above, Below int64   // how many more, and fewer, were admitted in the worst Window than by ideal buckets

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

// lowest is what a sum was in the last Window, as far as it was lower than ever since: the first is the lowest of all.
type lowest []struct {
	until time.Duration
	sum   int64
}

// rise notes that the sum changes, and tells how far it is above its lowest in the Window.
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

// bucket is what is known of a key.
type bucket struct {
	ideal  level // had one bucket been asked
	real   level // had one bucket admitted what the cluster did
	asked  int64 // tokens
	missed int64 // tokens that the ideal bucket admitted more than the cluster
}

const (
	mostBuckets = 20_000 // of an endless run; a full bucket that nobody asks for makes room first
	sweepEvery  = time.Second
)

// tally adds a take from all of these buckets: the ideal ones, too, admit it together or not at all.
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
		if b := o.buckets[id]; b == nil { // there was no room: an ideal bucket is held to have done the same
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

// bucket finds a key's, or makes room for it; nil: there is none.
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

// sweep forgets keys whose buckets are full again, the ideal one and the cluster's: they would
// begin as they are.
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

// Busiest is the buckets of a limit that most was asked of, at most so many; "" is all limits.
func (o *Observed) Busiest(limit string, most int) []ID {
	ids := slices.Collect(maps.Keys(o.buckets))
	ids = slices.DeleteFunc(ids, func(id ID) bool { return limit != "" && id.Limit != limit })
	slices.SortFunc(ids, func(a, b ID) int { return cmp.Or(cmp.Compare(o.buckets[b].asked, o.buckets[a].asked), compareID(a, b)) })
	return ids[:min(most, len(ids))]
}

// Left is what one bucket would hold now, had it admitted what the cluster did, in tokens; below 0 it is overdrawn.
func (o *Observed) Left(id ID, now time.Duration) float64 {
	b := o.buckets[id]
	b.real.advance(now)
	return float64(b.real.left) / billion
}
