// Package memnet is a network in memory for memberlist: whole clusters in one
// process, under testing/synctest in virtual time or in real time.
//
//	node a                      Network                        node b
//	WriteTo ──▶ lane a→b: cut? loss? duplicate? delay ──▶ queue ──▶ PacketCh
//	Dial    ──▶ handshake over both lanes ──▶ conn pair ──────────▶ StreamCh
//	 Write  ──▶ lane a→b: in order, a loss costs a retransmission ──▶ Read
//
// Every direction between two addresses is a lane with its own Link settings
// and its own random numbers, drawn from the seed and the two addresses and in
// the same count for every packet. So which packets of a lane are lost depends
// on the seed and on the packet's number on that lane alone, not on how the
// scheduler interleaves the nodes or on settings changed meanwhile.
//
// What is under way waits in one list, ordered by arrival time and then by
// sending order, with one timer on its head. There is no goroutine to leak:
// when the transports are shut down and the readers gone, nothing is left.
// The one mutex is never held across a blocking operation, which is what lets
// a synctest bubble see that everybody waits and move the clock.
//
// Under synctest call New inside the bubble. A bubble ends when its last
// goroutine does, and memberlist's need some virtual minutes after Shutdown.
package memnet

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Limits of a Network. What does not fit is dropped, as a kernel does.
const (
	maxPacket   = 65507   // bytes, what fits a UDP datagram
	maxReceived = 1024    // packets that wait for one receiver; a 2 MiB socket buffer holds as many
	maxUnderWay = 1 << 17 // packets on all lanes together
	maxBacklog  = 128     // connections not yet accepted by one receiver
)

// Network is a set of addresses and the lanes between them. All its methods,
// and those of its transports and connections, are safe for concurrent use.
type Network struct {
	seed int64

	mu         sync.Mutex // guards all below and everything in lanes, transports and conns
	start      time.Time
	transports map[string]*transport
	lanes      map[pair]*lane
	normal     Link // of lanes without settings of their own
	worst      Link
	under      schedule
	packets    int // in under
	port       int // last ephemeral port given to a dialer
}

type pair struct{ from, to string }

// New returns a network without delay, loss or listeners. All randomness comes
// from seed.
func New(seed int64) *Network {
	return &Network{
		seed:       seed,
		start:      time.Now(),
		transports: make(map[string]*transport),
		lanes:      make(map[pair]*lane),
	}
}

// Listen takes addr, an IP address and a port, until the transport is shut
// down; then the address is free again, as after a restart of a process.
func (n *Network) Listen(addr string) (memberlist.NodeAwareTransport, error) {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("memnet: listen: %w", err)
	}
	if ap.Port() == 0 {
		return nil, fmt.Errorf("memnet: listen %s: a port is needed", addr)
	}
	addr = ap.String()
	t := &transport{
		net:     n,
		addr:    addr,
		udp:     net.UDPAddrFromAddrPort(ap),
		packets: make(chan *memberlist.Packet, maxReceived),
		streams: make(chan net.Conn, maxBacklog),
		done:    make(chan struct{}),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.transports[addr] != nil {
		return nil, fmt.Errorf("memnet: listen %s: address already in use", addr)
	}
	n.transports[addr] = t
	return t, nil
}

// now is the time since New; n.mu need not be held.
func (n *Network) now() time.Duration { return time.Since(n.start) }
