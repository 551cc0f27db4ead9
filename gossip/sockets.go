package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/persist/dial"
)

const (
	maxDatagram   = 64 << 10
	receiveBuffer = 2 << 20 // requested size of the UDP socket's receive buffer, in bytes
)

// sockets is a TCP listener and a UDP socket on one port. It replaces memberlist.NetTransport,
// which allocates 64 kB for every packet that it reads: under load, that and its garbage collection
// cost as much as merging the packet.
type sockets struct {
	tcp         *net.TCPListener
	udp         *net.UDPConn
	logger      *log.Logger // memberlist's; see logWriter
	connections chan net.Conn
	packets     chan *memberlist.Packet
	wg          sync.WaitGroup // waits for the accept and receive goroutines
}

// listen opens the sockets. With port 0, the system picks the TCP port. If the same UDP port is in
// use, listen tries again.
func (g *Gossip) listen(ctx context.Context, bind string, logger *log.Logger) (*sockets, error) {
	as, err := g.resolve(ctx, bind, dial.LookupTimeout)
	if err != nil {
		return nil, fmt.Errorf("gossip: bind address: %w", err)
	}
	tries := 1
	if as[0].Port() == 0 {
		tries = 10
	}
	s := &sockets{logger: logger, connections: make(chan net.Conn), packets: make(chan *memberlist.Packet)}
	for range tries {
		if err = s.bind(as[0]); err == nil {
			s.wg.Go(s.accept)
			s.wg.Go(s.receive)
			return s, nil
		}
	}
	return nil, fmt.Errorf("gossip: listen on %s: %w; choose another address with --gossip", bind, err)
}

func (s *sockets) bind(addr netip.AddrPort) (err error) {
	if s.tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr)); err != nil {
		return err
	}
	if s.udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr.Addr(), s.addr().Port()))); err != nil {
		_ = s.tcp.Close()
		return err
	}
	for size := receiveBuffer; size > 0 && s.udp.SetReadBuffer(size) != nil; {
		size /= 2
	}
	return nil
}

// addr returns the address that the sockets are bound to.
func (s *sockets) addr() netip.AddrPort { return s.tcp.Addr().(*net.TCPAddr).AddrPort() }

func (s *sockets) accept() {
	for delay := time.Duration(0); ; time.Sleep(delay) {
		c, err := s.tcp.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // such as too many open files
			s.logger.Printf("[ERR] cannot accept a gossip connection: %v", err)
			delay = min(max(2*delay, 5*time.Millisecond), time.Second)
		default:
			s.connections <- c
			delay = 0
		}
	}
}

func (s *sockets) receive() {
	buf, read := make([]byte, maxDatagram), packetReader(s.udp)
	for {
		n, from, err := read(buf)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.logger.Printf("[ERR] cannot read a gossip packet: %v", err)
		case n == 0:
			s.logger.Printf("[ERR] UDP packet too short (0 bytes) from=%s", from)
		default:
			s.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}
		}
	}
}

// FinalAdvertiseAddr returns the address from Config.advertised, or else the bound one.
func (s *sockets) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if ip == "" {
		return s.addr().Addr().Unmap().AsSlice(), int(s.addr().Port()), nil
	}
	addr, err := netip.ParseAddr(ip)
	return addr.Unmap().AsSlice(), port, err
}

func (s *sockets) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		err = sendTo(s.udp, b, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
	}
	return time.Now(), err
}

func (s *sockets) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return s.WriteTo(b, a.Addr)
}

func (s *sockets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: timeout, Control: limitSegments}).DialContext(context.Background(), "tcp", addr)
}

func (s *sockets) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return s.DialTimeout(a.Addr, timeout)
}

func (s *sockets) StreamCh() <-chan net.Conn { return s.connections }

func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }

// Shutdown closes the sockets. The caller must keep reading s.connections and s.packets until it
// returns, because it waits for the goroutines that send on them.
func (s *sockets) Shutdown() error {
	_, _ = s.tcp.Close(), s.udp.Close() // errors are ignored because Shutdown may be called twice
	s.wg.Wait()
	return nil
}
