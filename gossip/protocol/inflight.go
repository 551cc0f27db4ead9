package protocol

import (
	"math/bits"
	"slices"
	"time"
)

const (
	reorderWindow = 20 * time.Millisecond // a packet counts as lost if newer ones are acknowledged and it is overdue by this long
	maxStreamTime = 2 * time.Second       // a stream counts as lost if it is not acknowledged this long after it was written
	maxLosses     = 4                     // after more losses in a row, items are sent less often
)

// sentFrame is a frame that its receiver has not acknowledged yet.
type sentFrame struct {
	seq    uint64
	at     time.Time // when it was sent; zero: its stream is still being written
	stream bool
	begun  time.Time // when a stream with items was started
	bytes  int       // the size of those items

	ids   []uint32  // IDs of the items in the frame
	since time.Time // when the oldest of these changes happened
	queue *queue    // the queue that the items were taken from
}

// take moves the first count items from q to s.
func (s *sentFrame) take(q *queue, count int) {
	ids, since := q.take(count)
	if len(s.ids) == 0 || since.Before(s.since) {
		s.since = since
	}
	s.ids, s.queue = append(s.ids, ids...), q
}

// requeue puts the items of a lost frame back into their queue. They will be resent in their latest
// state.
func (s *sentFrame) requeue() {
	if len(s.ids) > 0 {
		s.queue.add(s.ids, s.since)
	}
}

// track remembers a frame until p acknowledges it.
func (p *peer) track(s sentFrame) {
	if len(p.inFlight) >= maxInFlight {
		p.inFlight[0].requeue()
		p.inFlight = slices.Delete(p.inFlight, 0, 1)
	}
	p.inFlight = append(p.inFlight, s)
}

// acknowledged handles the acknowledgements in the newest frame of p, which arrived at the given time.
func (p *peer) acknowledged(h *head, arrived, now time.Time) {
	a := &h.acks
	for i := range p.inFlight {
		if s := &p.inFlight[i]; !s.stream && (a.has(s.seq) || s.seq == a.newest) {
			p.prove(s, h, arrived)
		}
	}
	asOf := p.provenAt.Add(a.delay) // the acks cover the frames that we sent up to this time
	delivered, lost := false, false
	p.inFlight = slices.DeleteFunc(p.inFlight, func(s sentFrame) bool {
		patience := reorderWindow
		if s.stream {
			patience = maxStreamTime + 2*p.rtt
		}
		switch {
		case a.has(s.seq):
			delivered = delivered || len(s.ids) > 0
			if s.bytes > 0 {
				p.streamArrived(&s, now)
			}
			return true
		case s.seq > a.newest || s.at.IsZero() || asOf.Sub(s.at) < patience:
			return false
		}
		lost = lost || len(s.ids) > 0
		p.lose(&s)
		return true
	})
	if delivered {
		p.losses = 0
	} else if lost { // the peer may also have refused the items, which can go on for a long time
		p.losses++
		if p.losses > maxLosses {
			p.pausedUntil = now.Add(min(maxStreamTime, p.interval<<min(p.losses-maxLosses, 8)))
		}
	}
}

// prove records that p received the packet s, which proves that p hears this node. If s is the
// newest acknowledged frame, prove also updates the round-trip time and the clock skew.
func (p *peer) prove(s *sentFrame, h *head, arrived time.Time) {
	if s.at.Before(p.provenAt) {
		return
	}
	p.provenAt = s.at
	if s.seq != h.acks.newest || h.flags&flagStream != 0 {
		return
	}
	rtt := max(time.Microsecond, arrived.Sub(s.at)-h.acks.delay)
	skew := time.UnixMicro(int64(h.wall)).Add(rtt / 2).Sub(arrived)
	if !p.measured || (skew-p.skew).Abs() > time.Second { // start over if a clock was set
		p.rtt, p.minRTT = rtt, rtt
		p.skew = skew
		p.measured = true
	}
	p.minRTT = min(p.minRTT, rtt)
	p.rtt += (rtt - p.rtt) / 8
	p.skew += (skew - p.skew) / 8
}

// maxQueued is how many items the queues of one peer may hold, at 4 bytes each. On overflow, the
// queues are dropped and all items are sent to the peer. Tests lower it.
var maxQueued = 1 << 18

// queue is a list of items to send, the oldest change first. An item is packed when it is sent, in
// its newest state, so it is enough to list it once.
type queue struct {
	ids    []uint32
	since  time.Time // when the oldest of these changes happened
	unique int       // length after duplicates were last removed
}

func (q *queue) add(ids []uint32, since time.Time) {
	if len(ids) == 0 {
		return
	}
	if len(q.ids) == 0 {
		q.since, q.unique = since, len(ids)
	} else if since.Before(q.since) {
		q.since = since
	}
	q.ids = append(q.ids, ids...)
	if len(q.ids) > 2*q.unique+4096 {
		q.compact()
	}
}

// compact removes duplicate IDs, keeping the first occurrence of each.
func (q *queue) compact() {
	if len(q.ids) <= q.unique {
		return
	}
	// seen is an open-addressing hash table, at most half full, of 1-based positions in kept. A map
	// is much slower.
	width := bits.Len(uint(len(q.ids))) + 1
	seen, kept := make([]uint32, 1<<width), q.ids[:0]
	for _, id := range q.ids {
		i := int(uint64(id) * 0x9e3779b97f4a7c15 >> (64 - width))
		for seen[i] != 0 && kept[seen[i]-1] != id {
			i = (i + 1) & (len(seen) - 1)
		}
		if seen[i] == 0 {
			kept = append(kept, id)
			seen[i] = uint32(len(kept))
		}
	}
	q.ids, q.unique = kept, len(kept)
}

// take removes the first n IDs from the queue, and returns them with the time of the oldest queued
// change.
func (q *queue) take(n int) (ids []uint32, since time.Time) {
	ids, since = q.ids[:n:n], q.since
	q.ids, q.unique = q.ids[n:], max(0, q.unique-n)
	if len(q.ids) == 0 {
		*q = queue{}
	}
	return ids, since
}
