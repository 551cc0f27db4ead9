package judge

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

const (
	jitter  = 50 * time.Millisecond  // how unevenly refill clocks may tick, and how far one may be ahead of real time
	silence = 600 * time.Millisecond // a node that is silent for less than this slows no refill clock down
)

// refill updates s.refilled with the refill since the previous sample, which is the growth of the
// largest clock reading on each side of the network, summed over the sides.
//
// Without a partition, a reading may jump forward to real time. Such a jump is not counted, because
// it only catches up with refill that was already counted for other sides. Jumps are also ignored
// if the other sides have refilled nothing, as with a new node without a vote. The parameter
// unnoticed is how long nodes need to detect a partition. Until it has passed, all sides count as one.
func (s *Sample) refill(before *Sample, unnoticed time.Duration) {
	s.refilled = before.refilled
	s.parted = before.parted
	s.elsewhere = before.elsewhere
	if s.fellApart(before) {
		s.parted = s.At
	}
	for p := range s.refilled {
		sum, most := time.Duration(0), time.Duration(0)
		for _, side := range s.Sides {
			now := largest(s, side, p, before)
			grown := max(0, now-largest(before, side, p, s))
			if grown > s.At-before.At+jitter { // the clock has jumped, perhaps to a reading that a machine already had
				grown = max(0, now-known(before, side, p))
			}
			if slices.ContainsFunc(side, func(m string) bool { return s.By[m].Still || before.By[m].Still }) {
				grown = min(grown, s.At-before.At) // the others may be following a paused clock, whose reading is not sampled
			}
			sum, most = sum+grown, max(most, grown)
		}
		unaware := s.At-s.parted < unnoticed
		switch {
		case len(s.Sides) == 1:
			s.elsewhere[p] = 0
		case !unaware:
			s.elsewhere[p] += sum - most
		}
		if unaware || s.elsewhere[p] == 0 {
			most += before.spare[p]
			sum = min(most, s.At-before.At)
			s.spare[p] = min(most-sum, jitter)
		}
		s.refilled[p] += sum
	}
}

// fellApart reports whether machines that were on the same side of the network in the previous
// sample are now on different sides.
func (s *Sample) fellApart(before *Sample) bool {
	side := make(map[string]int)
	for i, machines := range s.Sides {
		for _, m := range machines {
			side[m] = i + 1
		}
	}
	for _, machines := range before.Sides {
		first := 0
		for _, m := range machines {
			if first == 0 {
				first = side[m]
			}
			if side[m] > 0 && side[m] != first {
				return true
			}
		}
	}
	return false
}

// largest returns the largest reading of policy p's clock in the sample s among a side's machines.
// It considers only clocks that are running in both of the given samples.
func largest(s *Sample, side []string, p int, other *Sample) (reading time.Duration) {
	for _, m := range side {
		if now, then := s.By[m], other.By[m]; now.Up && then.Up && !now.Still && !then.Still {
			reading = max(reading, now.Clock[p])
		}
	}
	return reading
}

// known returns the largest reading of policy p's clock among a side's machines. It includes
// machines that are still starting, because the others may continue from their reading.
func known(s *Sample, side []string, p int) (reading time.Duration) {
	for _, m := range side {
		reading = max(reading, s.By[m].Clock[p])
	}
	return reading
}

// authorised checks that all sides of the network together refill no more than the time that
// passes, in any Window. It also checks that no clock reading exceeds the age of the cluster.
func (v *Verdict) authorised(o *Observed, laws Laws) {
	for i := 1; i < len(o.Samples); i++ {
		o.Samples[i].refill(&o.Samples[i-1], silence+laws.Delay)
	}
	o.windows(func(from, to *Sample) {
		for _, p := range []crdt.Policy{crdt.Quorum, crdt.Share} {
			passed, grown := to.At-from.At, to.refilled[p]-from.refilled[p]
			v.Growth = max(v.Growth, float64(grown)/float64(passed))
			if float64(grown) > overGrow*float64(passed) {
				v.breach("authorised", "%v clocks refilled %v in the %v before %v, sides %v", p, grown, passed, to.At, to.Sides)
			}
			for m, shown := range to.By {
				if shown.Up && shown.Clock[p] > to.At+jitter {
					v.breach("authorised", "%v clock of %s shows %v at %v", p, m, shown.Clock[p], to.At)
				}
			}
		}
	})
}

// awake checks that the refill clocks run at full speed at the end of a run, if all nodes reach
// each other by then.
func (v *Verdict) awake(o *Observed, laws Laws) {
	if !laws.Whole || len(o.Samples) == 0 {
		return
	}
	last := o.Samples[len(o.Samples)-1]
	first := last
	for _, s := range o.Samples {
		if last.At-s.At <= Window {
			first = s
			break
		}
	}
	for p := range last.refilled {
		grown, passed := last.refilled[p]-first.refilled[p], last.At-first.At
		if float64(grown) < float64(passed)/overGrow {
			v.breach("awake", "%v clock grew by %v in the last %v, though all nodes reach each other", crdt.Policy(p), grown, passed)
		}
	}
}
