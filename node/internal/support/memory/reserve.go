package memory

import (
	"cmp"
	"maps"
	"slices"
)

// The memory above a mark is a reserve. It is charged to the tables that grew into it, and a table
// is closed once its share is large beside what is left. So a table that was large before loses
// nothing, and a flood cannot spend what the others need:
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

// A baseline has the bytes of each table before it grew into the reserve. It is all that a reserve
// knows of the past, and does not depend on the threshold.
type baseline map[Table]float64

// A reserve says which tables have used it, as of one measurement.
type reserve struct {
	sizes   map[Table]float64 // in bytes
	shares  map[Table]float64
	earlier float64 // what the baseline itself spends; that is charged to no table
}

// charge returns the reserve for a measurement, and the baseline for the next one. The parameter
// perByte is the load of one byte, and backlog the load that is on its way from peers.
//
// The baseline exceeds the mark if the memory has shrunk, or if the growth is unknown. What then
// exceeds the threshold is charged by size, so that the memory stays bounded.
func (from baseline) charge(sizes map[Table]float64, perByte, backlog float64) (reserve, baseline) {
	var load, closable, grown float64
	for t, bytes := range sizes {
		load += bytes * perByte
		if t.canClose() {
			closable += min(bytes, from[t]) * perByte
		}
	}
	growth := map[Table]float64{}
	for t, bytes := range sizes {
		growth[t] = (bytes - min(bytes, from[t])/max(1, closable)) * perByte
		grown += growth[t]
	}
	used := max(0, load+backlog-reserveStart)
	r := reserve{sizes, map[Table]float64{}, min(firstShare, max(0, closable-reserveStart))}
	next := baseline{}
	for t, bytes := range sizes {
		part := growth[t] / max(grown, recentGrowth/100)
		r.shares[t] = part * min(grown+backlog, used)
		next[t] = bytes - min(growth[t], part*max(used, recentGrowth))/perByte
	}
	return r, next
}

// closed returns the tables that may not grow further. Tables that cannot close spend nothing, and
// nor does what a table has beyond firstShare, such as the copies from a larger peer. Otherwise
// those would close all others.
func (r *reserve) closed() map[Table]bool {
	rest, restForSmall := reserveEnd-reserveStart-r.earlier, smallReserve
	for t, share := range r.shares {
		if !t.canClose() {
			continue
		}
		rest -= min(share, firstShare)
		if share < smallReserve*sharePerRest {
			restForSmall -= share
		}
	}
	closed := map[Table]bool{}
	for t, share := range r.shares {
		if t.canClose() && share >= max(rest, restForSmall)*sharePerRest {
			closed[t] = true
		}
	}
	return closed
}

// grownMost returns the table with the largest share. It is one of the closed ones, if there are any.
func (r *reserve) grownMost(closed map[Table]bool) Table {
	tables := slices.DeleteFunc(r.bySize(), func(t Table) bool { return len(closed) > 0 && !closed[t] })
	return slices.MaxFunc(tables, func(x, y Table) int { return cmp.Compare(r.shares[x], r.shares[y]) })
}

// bySize returns the tables, the largest first.
func (r *reserve) bySize() []Table {
	return slices.SortedFunc(maps.Keys(r.sizes), func(x, y Table) int {
		return cmp.Or(cmp.Compare(r.sizes[y], r.sizes[x]), cmp.Compare(x.Name, y.Name))
	})
}
