package page

import (
	"slices"

	"github.com/openclaw/edge/testnet/judge"
)

// How much of the past a browser gets to see.
const (
	maxEntries = 200
	maxPoints  = 600 // at a publication each: two and a half minutes
)

// entry is a line of the event log.
type entry struct {
	Seq  uint64  `json:"seq"`
	At   float64 `json:"t"` // seconds since the testnet began
	Did  bool    `json:"did"`
	Tone string  `json:"tone"`
	Text string  `json:"text"`
}

// point is the refill rates at one moment: by limit and then by region, in order; null while
// no node of a region runs.
type point struct {
	Seq   uint64       `json:"seq"`
	At    float64      `json:"t"`
	Rates [][]*float64 `json:"rates"`

	sums map[string]judge.Sum // by limit, since the start
}

// added is a new list of at most so many newest items: code that reads the old one is not disturbed.
func added[T any](list []T, item T, most int) []T {
	return append(slices.Clone(list[max(0, len(list)+1-most):]), item)
}

// minuteBefore is the sums of a minute before now; none if the first point is younger.
func minuteBefore(now float64, points []point) (sums map[string]judge.Sum) {
	for _, p := range points {
		if p.At > now-60 {
			break
		}
		sums = p.sums
	}
	return sums
}

// did notes what somebody did, saw what showed itself.
func (h *hub) did(text, tone string) { h.enter(true, text, tone) }
func (h *hub) saw(text, tone string) { h.enter(false, text, tone) }

// enter adds a line, unless it would repeat the newest event.
func (h *hub) enter(did bool, text, tone string) {
	now := h.w.Now()
	if !did && len(h.log) > 0 && h.log[len(h.log)-1].Text == text {
		return
	}
	h.entries++
	h.log = added(h.log, entry{Seq: h.entries, At: now.Seconds(), Did: did, Tone: tone, Text: text}, maxEntries)
}
