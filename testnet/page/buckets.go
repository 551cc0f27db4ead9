package page

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
)

// keysShown is how many buckets of a limit the page shows.
const keysShown = 3

// rest is the pause after reading the buckets, as a multiple of the time that the reading took. It
// bounds the cost when a flood creates many.
const rest = 10

// lookAtBuckets reads every bucket that the testnet tracks from every node, unless it is still
// pausing after the last reading.
func (h *hub) lookAtBuckets(s *sight) {
	if s.at < h.lookAgain {
		return
	}
	began := time.Now()
	if h.traffic != nil {
		h.buckets = h.traffic.buckets(s)
	} else {
		h.w.Look()
		h.buckets = h.busiest(s)
	}
	h.lookAgain = s.at + rest*time.Since(began)
}

func (h *hub) busiest(s *sight) (list []bucketState) {
	for _, d := range s.limits {
		ids := h.w.Observed.Busiest(d.Name, keysShown)
		slices.SortFunc(ids, func(a, b judge.ID) int { return cmp.Compare(a.Key, b.Key) }) // so that rows do not move when the load changes
		for _, id := range ids {
			b := bucketState{Limit: d.Name, Key: id.Key, Capacity: capacityOf(&d), Ideal: round(h.w.Observed.Left(id, s.at), 10)}
			for _, n := range s.nodes {
				b.Levels = append(b.Levels, levelOn(n, h.w.Observed.Holdings[id]))
			}
			list = append(list, b)
		}
	}
	return list
}

func levelOn(n *nodeSight, holdings []judge.Holding) *float64 {
	for _, x := range holdings {
		if x.Node == n.Name && n.Up {
			level := round(float64(x.Level)/float64(crdt.Token), 10)
			return &level
		}
	}
	return nil
}
