package memnet

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// schedule is what will arrive, ordered by time and then by the order of sending.
type schedule struct {
	queue []arrival
	timer *time.Timer // runs Network.arrive when the head is due; nil before the first
	due   time.Duration
	armed bool
}

// arrival is a packet, or the head of a stream's queue: exactly one is set.
type arrival struct {
	at     time.Duration // since Network.start
	packet *packet
	half   *half
}

type packet struct {
	from *transport
	to   string
	lane *lane
	body []byte
}

// expect puts x on the schedule; n.mu is held.
func (n *Network) expect(x arrival) {
	behind, _ := slices.BinarySearchFunc(n.under.queue, x.at+1, func(a arrival, at time.Duration) int { return cmp.Compare(a.at, at) })
	n.under.queue = slices.Insert(n.under.queue, behind, x)
	n.arm()
}

// arm sets the timer to the head of the schedule; n.mu is held.
func (n *Network) arm() {
	s := &n.under
	if len(s.queue) == 0 || (s.armed && s.due <= s.queue[0].at) {
		return
	}
	s.due, s.armed = s.queue[0].at, true
	// Not 0: a bubble of synctest runs a timer of now on the spot, maybe beside those that woke this
	// goroutine, and has one context of the race detector for all of them: it crashes, once in a while.
	wait := max(1, s.due-n.now())
	if s.timer == nil {
		s.timer = time.AfterFunc(wait, n.arrive)
	} else {
		s.timer.Reset(wait)
	}
}

// arrive delivers all that is due, in order. It holds the mutex throughout, so
// a second call (the timer was reset while it ran) waits and finds nothing.
func (n *Network) arrive() {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := &n.under
	now := n.now()
	for len(s.queue) > 0 && s.queue[0].at <= now {
		x := s.queue[0]
		s.queue[0], s.queue = arrival{}, s.queue[1:]
		if x.packet != nil {
			n.packets--
			n.deliver(x.packet)
		} else {
			x.half.pump(now)
		}
	}
	s.armed = false
	n.arm()
}

// deliver hands p to the transport that listens on its address now; n.mu is held.
func (n *Network) deliver(p *packet) {
	to := n.transports[p.to]
	if p.lane.cut || p.lane.noUDP || to == nil {
		return
	}
	select {
	case to.packets <- &memberlist.Packet{Buf: p.body, From: p.from.udp, Timestamp: time.Now()}:
		n.record("UDP", pair{p.from.addr, p.to}, p.body)
	default: // it does not read fast enough
	}
}
