//go:build !linux

package gossip

import (
	"net"
	"net/netip"
)

// packetReader returns a function that waits for a packet and reads it.
func packetReader(c *net.UDPConn) func([]byte) (int, netip.AddrPort, error) {
	return c.ReadFromUDPAddrPort
}
