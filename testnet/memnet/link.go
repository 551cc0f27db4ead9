package memnet

import (
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// Link says what happens to traffic in one direction. The zero value delivers
// everything a nanosecond later.
type Link struct {
	Delay  time.Duration // one way
	Jitter time.Duration // adds 0 to Jitter, evenly, drawn for each packet: packets closer than that may overtake
	Loss   float64       // 0–1, share of packets lost; on streams each loss costs a retransmission
	// Duplicate is the share of packets delivered twice, the second with its own jitter. Streams have none.
	Duplicate float64
	// Reorder is the share of packets held back by another Delay + Jitter + 10 ms, so that later ones overtake.
	Reorder float64
	// SlowStart makes each stream send ten packets in its first round trip, and twice as many in each further one, as TCP does.
	SlowStart bool
	// StreamRate is the most bytes a second that each stream carries; 0: no limit. It does not affect packets.
	StreamRate int
}

// reorderAtLeast is what a reordered packet waits on top, on links without delay.
const reorderAtLeast = 10 * time.Millisecond

// lane is one direction between two addresses.
type lane struct {
	own     *Link // settings of this lane; nil: the network's normal ones
	cut     bool  // nothing passes
	noUDP   bool  // no packet passes
	noTCP   bool  // the streams that are dialed over this lane carry nothing, in either direction
	packets *rand.Rand
	streams *rand.Rand // apart, so that an open stream does not change which packets are lost
}

// lane returns the lane from one address to another; n.mu is held.
func (n *Network) lane(from, to string) *lane {
	l := n.lanes[pair{from, to}]
	if l == nil {
		h := fnv.New64a()
		h.Write([]byte(from + "\x00" + to))
		l = &lane{
			packets: rand.New(rand.NewPCG(uint64(n.seed), h.Sum64())),
			streams: rand.New(rand.NewPCG(uint64(n.seed), ^h.Sum64())),
		}
		n.lanes[pair{from, to}] = l
	}
	return l
}

// link returns the settings in force on l; n.mu is held.
func (n *Network) link(l *lane) Link {
	if l.own != nil {
		return *l.own
	}
	return n.normal
}

// fate is what the random numbers say of one packet.
type fate struct {
	lost      bool
	delay     time.Duration
	again     bool // deliver it twice, the second time after duplicate
	duplicate time.Duration
}

// draw decides what happens to the next packet under link. It uses five
// numbers whatever the settings, so the n-th packet's luck stays the same when
// settings change.
func (link Link) draw(r *rand.Rand) fate {
	loss, dup, reorder := r.Float64(), r.Float64(), r.Float64()
	jitter, dupJitter := r.Float64(), r.Float64()
	f := fate{
		lost:      loss < link.Loss,
		again:     dup < link.Duplicate,
		delay:     link.Delay + time.Duration(jitter*float64(link.Jitter)),
		duplicate: link.Delay + time.Duration(dupJitter*float64(link.Jitter)),
	}
	if reorder < link.Reorder {
		f.delay += link.Delay + link.Jitter + reorderAtLeast
	}
	return f
}

// Default sets the link of every direction that Link was not called for.
func (n *Network) Default(link Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.normal = link
	n.worst.include(link)
}

// Link sets one direction between two addresses. What is under way keeps its
// arrival time, and what is cut stays cut.
func (n *Network) Link(from, to string, link Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lane(from, to).own = &link
	n.worst.include(link)
}

// Worst is the worst in each respect of all links that ever were.
func (n *Network) Worst() Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.worst
}

func (link *Link) include(o Link) {
	link.Delay, link.Jitter = max(link.Delay, o.Delay), max(link.Jitter, o.Jitter)
	link.Loss, link.Duplicate, link.Reorder = max(link.Loss, o.Loss), max(link.Duplicate, o.Duplicate), max(link.Reorder, o.Reorder)
}

// Cut severs both directions between a and b. What is under way is lost, too.
func (n *Network) Cut(a, b string) { n.set(true, pair{a, b}, pair{b, a}) }

// CutOneWay severs the direction from one address to another only.
func (n *Network) CutOneWay(from, to string) { n.set(true, pair{from, to}) }

// CutUDP drops the packets from one address to another, and leaves streams alone.
func (n *Network) CutUDP(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lane(from, to).noUDP = true
}

// CutTCP severs the streams that one address dials to another, including open ones, like a firewall rule for the destination port. Packets still
// pass, and so do streams that are dialed the other way.
func (n *Network) CutTCP(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lane(from, to).noTCP = true
}

// Heal repairs both directions between a and b.
func (n *Network) Heal(a, b string) { n.set(false, pair{a, b}, pair{b, a}) }

func (n *Network) set(cut bool, ways ...pair) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range ways {
		n.lane(w.from, w.to).set(cut)
	}
}

// set cuts or repairs the lane for both protocols.
func (l *lane) set(cut bool) {
	l.cut = cut
	l.noUDP, l.noTCP = false, false
}

// HealAll repairs every cut.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.lanes {
		l.set(false)
	}
}
