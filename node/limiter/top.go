package limiter

import (
	"time"

	"github.com/openclaw/edge/node/hotkeys"
	"github.com/openclaw/edge/node/limit"
)

// topBefore is what a bucket's slots had taken when the window opened. The tag tells another
// bucket in the same place apart, but for one in four billion.
type topBefore struct {
	taken int64 // millitokens
	tag   uint32
}

// TopWindow is how long GET /v1/top counts. Less would make a key with a few takes a second a
// matter of luck.
const TopWindow = time.Second

// Top looks at all buckets, waits for a window, looks again and ranks. It holds 16 bytes
// a bucket meanwhile, and each lock for a stride, as a scrape does.
//
// Why not count on the hot path: a counter a bucket would be a third cache line of each, and a
// Space-Saving sketch a second lock, though the slots already say what was taken, and say it for
// the whole cluster. The price: takes that were refused leave no trace in a bucket, so a client
// that hammers a dry bucket shows with what refill lets it have. A key met within the window, or
// whose slots a new generation emptied, is ranked as hot from the next window on.
func (n *Limiter) Top(wait func()) *Top {
	before := make([][]topBefore, shards)
	for i := range n.table.shards {
		s := &n.table.shards[i]
		s.mu.Lock()
		places := s.next
		s.mu.Unlock()
		before[i] = make([]topBefore, places)
	}
	began := time.Now()
	n.table.walk(false, func(b row) {
		if places := before[b.shard.number]; int(b.place) < len(places) {
			places[b.place] = topBefore{takenFrom(b.entry), b.tag}
		}
	})
	wait()
	t := hotkeys.New(time.Since(began))
	n.survey(n.force.Load(), func(l *Limit, b row, now limit.Balance) {
		taken := int64(0)
		if places := before[b.shard.number]; int(b.place) < len(places) && places[b.place].tag == b.tag {
			taken = max(0, takenFrom(b.entry)-places[b.place].taken)
		}
		t.Rank(l, b.key, now, taken)
	}, t.AddLocked)
	return t
}

// takenFrom is what was ever taken from the bucket's present state, in millitokens.
func takenFrom(e *entry) (sum int64) {
	for _, s := range e.Slots() {
		if !s.IsNote() {
			sum += s.N
		}
	}
	return sum
}
