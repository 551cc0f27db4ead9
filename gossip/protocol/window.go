package protocol

import "time"

// Each stream is a new connection, which spends most of its time in TCP's slow start, and which its
// receiver closes after 5 s. So a distant peer needs many large streams at once, and a narrow link
// needs small ones.
const (
	minStreams = 4  // streams that a window is divided into at least
	maxStreams = 16 // and at most; a receiver accepts 32 streams and 16 MB from one address

	minWindow   = 8 << 10
	firstWindow = minStreams * maxChunk
	maxWindow   = 8 << 20

	spareStreams = 8                      // beyond the window, for new changes, rosters and audits
	streamTrips  = 10                     // round trips that the largest stream needs on an idle link
	streamSlack  = 250 * time.Millisecond // for merging its items
	slowStream   = 3 * time.Second        // a stream that takes this long is slow at any distance
)

// window is how many bytes of a peer's backlog may be under way in streams.
type window int

func (w window) streams() int { return min(max(int(w)/maxChunk, minStreams), maxStreams) }

// chunk returns how many bytes of items go into one stream.
func (w window) chunk() int { return int(w) / w.streams() }

// streamArrived widens the window if s was acknowledged promptly. Otherwise the link or the peer is
// saturated, and more streams would only delay other traffic.
func (p *peer) streamArrived(s *sentFrame, now time.Time) {
	if now.Sub(s.begun) < min(streamTrips*p.minRTT+p.interval+streamSlack, slowStream) {
		p.window = min(p.window+window(s.bytes), maxWindow)
	} else if p.window > firstWindow {
		p.window = max(p.window-window(s.bytes/2), firstWindow)
	}
}

// lose queues the items of a lost frame again. A lost stream halves the window, unless its streams
// are much smaller already.
func (p *peer) lose(s *sentFrame) {
	s.requeue()
	if s.bytes > 0 && p.window.chunk() > s.bytes/8 {
		p.window = max(p.window/2, minWindow)
	}
}

// mayStream reports whether another stream with items of q may start. The backlog and new changes
// have separate allowances, so that neither starves the other.
func (p *peer) mayStream(q *queue) bool {
	streams, items := 0, 0
	for i := range p.inFlight {
		if s := &p.inFlight[i]; s.stream && (s.queue == &p.backlog) == (q == &p.backlog) {
			streams++
			items += len(s.ids)
		}
	}
	if p.streams() >= p.window.streams()+spareStreams {
		return false
	}
	fitsQueue := items < maxQueued*2/3 // even if all streams are lost
	return streams < minStreams || q == &p.backlog && streams < p.window.streams() && fitsQueue
}
