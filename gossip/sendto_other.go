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
