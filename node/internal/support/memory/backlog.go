package memory

import (
	"slices"
	"sort"
	"time"
)

// A flood through all nodes can outrun replication. Each node would then fill its whole room, and
// get the keys of the others on top. So a node assumes that each peer has admitted as much as
// itself since the oldest change that this peer has not acknowledged, and counts what has not arrived.

const (
	// backlogAllowance is how much of that estimate is ignored, as a multiple of the threshold.
	// Peers may have admitted fewer keys, or the same ones.
	backlogAllowance = 0.15

	maxBacklogRatio = 32 // of the estimate to what has arrived, so that peers without new keys count for nothing
	maxSamples      = int(time.Hour / idleInterval)
)

// Added counts new buckets and subjects. The counts wrap around.
type Added struct {
	Own    uint32 // by requests to this node
	Copied uint32 // from peers and stores
}

type sample struct {
	at    time.Time
	bytes int64
	Added
}

// backlog is the growth of the data for as long as any peer lags, oldest first.
type backlog []sample

// estimate records a sample, and returns the bytes that are probably on their way from peers with
// the given lags.
func (b *backlog) estimate(now sample, lags []time.Duration) (bytes int64) {
	if len(lags) == 0 {
		return 0
	}
	if n := len(*b); n == 0 || now.at.Sub((*b)[n-1].at) >= idleInterval {
		*b = append(*b, now)
	}
	for _, lag := range lags {
		then := (*b)[b.indexAt(now.at.Add(-lag))]
		own, copied := float64(now.Own-then.Own), float64(now.Copied-then.Copied)
		arrived := copied / float64(len(lags))
		if missing := min(own-arrived, maxBacklogRatio*arrived); missing > 0 && now.bytes > then.bytes {
			bytes += int64(missing * float64(now.bytes-then.bytes) / (own + copied))
		}
	}
	needed := b.indexAt(now.at.Add(-slices.Max(lags) - time.Minute)) // a lag may be reported late
	*b = (*b)[max(needed, len(*b)-maxSamples):]
	return bytes
}

// indexAt returns the last sample up to a time, or else the first.
func (b *backlog) indexAt(t time.Time) int {
	return max(0, sort.Search(len(*b), func(i int) bool { return (*b)[i].at.After(t) })-1)
}
