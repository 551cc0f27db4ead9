package waiting

import (
	"strings"
	"testing"
)

// callerOf parses "SOURCE QUEUE TENANT PRIORITY".
func callerOf(text string, units int) *caller {
	words := strings.Fields(text)
	id := batchID{source: words[0], queue: bucket{"api", words[1]}, tenant: words[2], priority: strings.Index("hnl", words[3])}
	return &caller{seat: seat{batchID: id, units: units}}
}

func newRoom() *room { return &room{batches: map[batchID]*batch{}, queues: map[bucket]int{}} }

func TestABetterClaimDisplacesTheLastOfTheLargestBatch(t *testing.T) {
	for _, tc := range []struct {
		name     string
		full     []string // the callers already waiting; each takes an eighth of the units
		newcomer string
		victim   int // -1: the newcomer is refused
	}{
		{"a higher priority", []string{"x m a l", "x m a l", "x m b l"}, "x m a h", 1},
		{"the lowest priority goes first", []string{"x m a l", "x m b n", "x m b n"}, "x m c h", 0},
		{"a tenant with fewer waiters", []string{"x m a n", "x m a n", "x m a n", "x m b n"}, "x m b n", 2},
		{"a queue with fewer waiters", []string{"x m a n", "x m b n", "x m b n", "x m c n", "x k d n"}, "x k d n", 2},
		{"an idle queue, whatever its priority", []string{"x m a n", "x m a n"}, "x k a l", 1},
		{"a lower priority", []string{"x m a n", "x m a n"}, "x m b l", -1},
		{"the largest batch", []string{"x m a n", "x m a n", "x m b n"}, "x m a n", -1},
		{"a batch that would become as large", []string{"x m a n", "x k a n", "x k a n", "x j b n"}, "x j b n", -1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r, callers := newRoom(), []*caller{}
			for _, text := range tc.full {
				callers = append(callers, callerOf(text, maxUnits/8))
				r.enter(callers[len(callers)-1])
			}
			r.units = maxUnits
			displaced, ok := r.enter(callerOf(tc.newcomer, maxUnits/8))
			if tc.victim < 0 && (ok || len(displaced) > 0) {
				t.Errorf("the newcomer has displaced %d callers", len(displaced))
			}
			if tc.victim >= 0 && (!ok || len(displaced) != 1 || displaced[0] != callers[tc.victim]) {
				t.Errorf("entered: %v; %d were displaced, want only caller %d", ok, len(displaced), tc.victim)
			}
		})
	}
}

func TestAnAddressWithoutConnectionsDisplacesOnlyItsOwnCallers(t *testing.T) {
	r, held := newRoom(), map[string]int{}
	enter := func(text string) (c *caller, displaced []*caller, ok bool) {
		c = callerOf(text, 1)
		c.seat.hold = func() (func(), bool) {
			if held[c.seat.source] == 2 {
				return nil, false
			}
			held[c.seat.source]++
			return func() { held[c.seat.source]-- }, true
		}
		displaced, ok = r.enter(c)
		return c, displaced, ok
	}
	enter("x m a l")
	enter("x m a l")
	enter("y m b n")
	last, _, _ := enter("y m b n")
	if _, displaced, ok := enter("y m b n"); ok || len(displaced) > 0 {
		t.Errorf("a third caller of one address has entered (%v), or displaced %d", ok, len(displaced))
	}
	if _, displaced, ok := enter("y m c h"); !ok || len(displaced) != 1 || displaced[0] != last {
		t.Errorf("entered: %v; %d were displaced, want the last caller of the same address", ok, len(displaced))
	}
	r.leave(last)
	if held["x"] != 2 || held["y"] != 2 || r.units != 4 {
		t.Errorf("%v connections and %d units are in use, want two of each address", held, r.units)
	}
}
