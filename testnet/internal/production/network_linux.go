package production

import (
	"bytes"
	"net/netip"
	"sync"
	"time"
)

// network carries IP packets between the machines' devices. It delays packets and not streams, so
// TCP has its handshake and slow start.
type network struct {
	cuts sync.Map // has a link as a key while its packets are dropped
}

type link struct{ from, to *machine }

type packet struct {
	link
	data []byte
	due  time.Time
}

// maxInFlight is how many packets of one machine can be on their way to other regions. Further ones
// wait in its device, which drops the excess.
const maxInFlight = 1 << 14

// start forwards packets until stop is called, which closes the devices. Packets between regions
// take the time delay.
func (n *network) start(machines map[string]*machine, delay time.Duration) (stop func()) {
	byAddr := map[netip.Addr]*machine{}
	for _, m := range machines {
		byAddr[m.addr] = m
	}
	var running sync.WaitGroup
	for _, m := range machines {
		distant := make(chan packet, maxInFlight)
		running.Go(func() {
			defer close(distant)
			n.read(m, byAddr, func(p packet) {
				p.due = time.Now().Add(delay)
				distant <- p
			})
		})
		running.Go(func() {
			for p := range distant {
				time.Sleep(time.Until(p.due))
				n.deliver(p)
			}
		})
	}
	return func() {
		for _, m := range machines {
			m.device.Close()
		}
		running.Wait()
	}
}

// read delivers a machine's packets within its region, and passes the others to send. It returns
// when the device is closed.
func (n *network) read(from *machine, byAddr map[netip.Addr]*machine, send func(packet)) {
	buffer := make([]byte, 1<<16)
	for {
		size, err := from.device.Read(buffer)
		if err != nil {
			return
		}
		isIPv4 := size >= 20 && buffer[0]>>4 == 4
		to := byAddr[netip.AddrFrom4([4]byte(buffer[16:20]))]
		switch {
		case !isIPv4 || to == nil:
		case to.region == from.region:
			n.deliver(packet{link: link{from, to}, data: buffer[:size]})
		default:
			send(packet{link: link{from, to}, data: bytes.Clone(buffer[:size])})
		}
	}
}

func (n *network) deliver(p packet) {
	if _, cut := n.cuts.Load(p.link); !cut {
		_, _ = p.to.device.Write(p.data) // a network may lose packets
	}
}

// Cut silently drops all packets between a machine and the others that are named.
func (c *Cluster) Cut(host string, others ...string) {
	for _, other := range others {
		c.network.cuts.Store(link{c.machines[host], c.machines[other]}, true)
		c.network.cuts.Store(link{c.machines[other], c.machines[host]}, true)
	}
}

// Heal repairs every cut.
func (c *Cluster) Heal() { c.network.cuts.Clear() }
