package denials

import (
	"slices"

	"github.com/openclaw/edge/node/api"
)

const (
	floodingRows = 10   // so many rows with the most recent denials are taken for flooding clients
	heatKept     = 0.99 // the share of a row's heat that lasts from one second to the next
	// The weight of a row's latest denials in its rank. At 1, each visitor would be among the hottest
	// just when it is denied. At 0, the first second of a flood would count.
	newsWeight = 0.25
)

// A cause is a kind of denial in Table.spread. Blocks deny on purpose, and strict limits without a
// leader have their own metrics, so they have none.
type cause int

const (
	byLimit cause = iota
	byBan         // or by a lockout
	causes
)

// ranked is a row's part in one call of countSpread.
type ranked struct {
	rank float64
	news uint64
}

// countSpread adds the denials since its last call to Table.spread, except those of the rows that
// are denied most. A few flooding clients thus count for nothing, however much they send, while a
// limit that denies everybody counts nearly in full. Run calls it once a second.
func (t *Table) countSpread() {
	var hottest [causes][]ranked // the coldest comes last
	for r := range t.rows() {
		c, news := r.takeUncounted()
		rank := r.heat + newsWeight*float64(news)
		r.heat = r.heat*heatKept + float64(news)
		top := hottest[c]
		at := len(top)
		for at > 0 && top[at-1].rank < rank {
			at--
		}
		top = slices.Insert(top, at, ranked{rank, news})
		if len(top) > floodingRows {
			t.spread[c].Add(top[floodingRows].news)
			top = top[:floodingRows]
		}
		hottest[c] = top
	}
}

// takeUncounted returns the row's denials since the last call, if they have a cause.
func (r *row) takeUncounted() (c cause, news uint64) {
	if r.shadow || r.reason == api.ReasonBlocked || r.reason == api.ReasonUndecided {
		return byLimit, 0
	}
	if r.of.CountWhen != nil || r.locked.Load() {
		c = byBan
	}
	for {
		counted := r.counted.Load()
		count := r.count.Load()
		if r.counted.CompareAndSwap(counted, count) { // an eviction calls this too
			return c, count - counted
		}
	}
}
