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

	smallReserve = 0.15 // what is left for tables with a small share, however far several floods have overshot
	knownEnd     = 1.3  // the load up to which a closed table admits items for its earlier keys and subjects
	recentGrowth = 0.05 // how much growth is remembered below the mark, so that a sudden backlog is charged to the right tables
)

// A reserve records which tables have grown into it.
type reserve struct {
	sizes  map[Table]int64   // bytes at the last update
	growth map[Table]float64 // only the proportions matter
	used   float64           // the load above reserveStart, divided by the sum of growth
}

// earlier has the share of the data that a node has started with.
var earlier = Table{Name: "earlier data"}

// restart forgets all growth, which is unknown after a start or a resize. What lies below the threshold spends the reserve, but is charged to no
// table, so that a large limit stays open. The rest is charged by size, so that restarts do not give a flood ever more room.
func (r *reserve) restart(sizes map[Table]int64, perByte float64) {
	var closable float64
	for t, bytes := range sizes {
		if t.canClose() {
			closable += float64(bytes) * perByte
		}
	}
	r.sizes, r.growth = sizes, map[Table]float64{earlier: min(firstShare, max(0, closable-reserveStart))}
	for t, bytes := range sizes {
		r.growth[t] = float64(bytes) * perByte
		if t.canClose() {
			r.growth[t] *= max(0, closable-1) / closable
		}
	}
}

// update records the sizes of the tables, and the load of the node. The parameter perByte is the load of one byte.
func (r *reserve) update(sizes map[Table]int64, perByte, load float64) {
	sum := r.growth[earlier]
	growth := map[Table]float64{earlier: sum}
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
	r.sizes = sizes
	r.growth = growth
	r.used = used / max(sum, recentGrowth/100)
}

// share returns how much of the reserve a table has used.
func (r *reserve) share(t Table) float64 { return r.growth[t] * r.used }

// closed returns the tables that may not grow further. Tables that cannot close spend nothing, and nor does what a table has beyond firstShare,
// such as the copies from a larger peer. Otherwise those would close all others.
func (r *reserve) closed() map[Table]bool {
	rest, restForSmall := reserveEnd-reserveStart-r.share(earlier), smallReserve
	for t := range r.sizes {
		if !t.canClose() {
			continue
		}
		rest -= min(r.share(t), firstShare)
		if r.share(t) < smallReserve*sharePerRest {
			restForSmall -= r.share(t)
		}
	}
	closed := map[Table]bool{}
	for t := range r.sizes {
		if t.canClose() && r.share(t) >= max(rest, restForSmall)*sharePerRest {
			closed[t] = true
		}
	}
	return closed
}

// grownMost returns the table with the largest share. It is one of the closed ones, if there are any.
func (r *reserve) grownMost(closed map[Table]bool) Table {
	tables := slices.DeleteFunc(r.bySize(), func(t Table) bool { return len(closed) > 0 && !closed[t] })
	return slices.MaxFunc(tables, func(x, y Table) int { return cmp.Compare(r.growth[x], r.growth[y]) })
}

// bySize returns the tables, the largest first.
func (r *reserve) bySize() []Table {
	return slices.SortedFunc(maps.Keys(r.sizes), func(x, y Table) int {
		return cmp.Or(cmp.Compare(r.sizes[y], r.sizes[x]), cmp.Compare(x.Name, y.Name))
	})
}
