package memory

import (
	"cmp"
	"maps"
	"slices"
)

// The memory above a mark is a reserve. It is charged to the tables that grew into it, and a table is closed once its share is large beside what is left.
// So a table that was large before loses nothing, and a flood cannot spend what the others need:
//
//	load   0 ──────────── 0.8 ─────────── 1 ───────── 1.14 ────── 1.24 ── ··· ── 1.5
//	         any table        the first       the second    the third
//	                          that grows
//
// All figures in this file are multiples of the threshold.
const (
	reserveStart = 0.8
	reserveEnd   = 1.5
	firstShare   = 1 - reserveStart              // at which a table that grows alone is closed, so that this happens at the threshold
	sharePerRest = firstShare / (reserveEnd - 1) // a table is closed at this multiple of the unspent reserve

	knownEnd     = 1.3  // the load up to which a closed table admits items for its earlier keys and subjects
	recentGrowth = 0.05 // how much growth is remembered below the mark, so that a sudden backlog is charged to the right tables
)

// A reserve records which tables have grown into it. After a start, all of each table is growth, so the shares follow the sizes.
type reserve struct {
	sizes  map[Table]int64   // bytes at the last update
	growth map[Table]float64 // only the proportions matter
	used   float64           // the load above reserveStart, divided by the sum of growth
}

// update records the sizes of the tables, and the load of the node. The parameter perByte is the load of one byte.
func (r *reserve) update(sizes map[Table]int64, perByte, load float64) {
	growth, sum := make(map[Table]float64, len(sizes)), 0.0
	for t, bytes := range sizes {
		growth[t] = max(0, r.growth[t]+float64(bytes-r.sizes[t])*perByte)
		sum += growth[t]
	}
	used := max(0, load-reserveStart)
	if kept := max(used, recentGrowth); sum > kept {
		for t := range growth {
			growth[t] *= kept / sum
		}
		sum = kept
	}
	r.sizes, r.growth, r.used = sizes, growth, used/max(sum, recentGrowth/100)
}

// share returns how much of the reserve a table has used.
func (r *reserve) share(t Table) float64 { return r.growth[t] * r.used }

// closed returns the tables that may not grow further. Tables that cannot close spend nothing, and nor does what a table has beyond firstShare,
// such as the copies from a larger peer. Otherwise those would close all others.
func (r *reserve) closed() map[Table]bool {
	rest := reserveEnd - reserveStart
	for t := range r.growth {
		if t.canClose() {
			rest -= min(r.share(t), firstShare)
		}
	}
	closed := map[Table]bool{}
	for t := range r.growth {
		if t.canClose() && r.share(t) >= rest*sharePerRest {
			closed[t] = true
		}
	}
	return closed
}

// grownMost returns the table with the largest share.
func (r *reserve) grownMost() Table {
	return slices.MaxFunc(r.bySize(), func(x, y Table) int { return cmp.Compare(r.growth[x], r.growth[y]) })
}

// bySize returns the tables, the largest first.
func (r *reserve) bySize() []Table {
	return slices.SortedFunc(maps.Keys(r.sizes), func(x, y Table) int {
		return cmp.Or(cmp.Compare(r.sizes[y], r.sizes[x]), cmp.Compare(x.Name, y.Name))
	})
}
