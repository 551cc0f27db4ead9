//go:build !linux

package gossip

import (
	"net"
	"net/netip"
	"syscall"
)

// packetReader returns a function that waits for a packet and reads it.
func packetReader(c *net.UDPConn) func([]byte) (int, netip.AddrPort, error) {
	return c.ReadFromUDPAddrPort
}

// limitSegments leaves the size of TCP's packets to the system.
func limitSegments(_, _ string, _ syscall.RawConn) error { return nil }
