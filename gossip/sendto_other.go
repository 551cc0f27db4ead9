//go:build !linux

package gossip

import (
	"net"
	"net/netip"
)

// sendTo sends a packet.
func sendTo(c *net.UDPConn, b []byte, to netip.AddrPort) error {
	_, err := c.WriteToUDPAddrPort(b, to)
	return err
}

// isHalfFull reports false: only Linux is known to charge a socket for the packets that wait for ARP.
func isHalfFull(*net.UDPConn) bool { return false }
