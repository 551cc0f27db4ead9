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

// countSpread adds the denials since its last call to Table.spread, except those of the rows that
// are denied most. A few flooding clients thus count for nothing, however much they send, while a
// limit that denies everybody counts nearly in full. Run calls it once a second.
func (t *Table) countSpread() {
	type ranked struct {
		rank float64
		news uint64
	}
	hottest := make([]ranked, 0, floodingRows+1) // the coldest comes last
	var sum uint64
	for r := range t.rows() {
		news := r.takeUncounted()
		rank := r.heat + newsWeight*float64(news)
		r.heat = r.heat*heatKept + float64(news)
		at := len(hottest)
		for at > 0 && hottest[at-1].rank < rank {
			at--
		}
		hottest = slices.Insert(hottest, at, ranked{rank, news})
		if len(hottest) > floodingRows {
			sum += hottest[floodingRows].news
			hottest = hottest[:floodingRows]
		}
	}
	t.spread.Add(sum)
}

// takeUncounted returns the row's denials since the last call, if they count for Table.spread. Bans
// and blocks deny on purpose, and strict limits without a leader have their own metrics.
func (r *row) takeUncounted() uint64 {
	isDeliberate := r.of.CountWhen != nil || r.reason == api.ReasonBlocked
	if isDeliberate || r.shadow || r.reason == api.ReasonUndecided {
		return 0
	}
	for {
		counted := r.counted.Load()
		count := r.count.Load()
		if r.counted.CompareAndSwap(counted, count) { // an eviction calls this too
			return count - counted
		}
	}
}
