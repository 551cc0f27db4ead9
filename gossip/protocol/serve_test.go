package protocol

import (
	"testing"
	"time"
)

// A returning node is sent what it has missed before it asks for a sync. The sync has to wait for
// those streams, so their delivery is progress.
func TestStreamsFromBeforeASyncCountAsItsProgress(t *testing.T) {
	n, p := &Node{now: time.Unix(1, 0)}, new(peer)
	for range 2 {
		p.inFlight = append(p.inFlight, sentFrame{queue: &p.backlog, stream: true, ids: make([]uint32, 500)})
	}
	p.queueAll(n.now)
	for _, want := range []int{500, 1000} {
		p.inFlight = p.inFlight[1:]
		if got := n.noteDelivered(p); got != want {
			t.Errorf("%d items count as delivered, want %d", got, want)
		}
	}
}
