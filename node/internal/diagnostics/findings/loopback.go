package findings

import (
	"net"
	"net/netip"
	"slices"
)

// LoopbackGossip returns what to do if a node gossips at a loopback address, but is to join another
// machine. Otherwise it returns "".
func LoopbackGossip(address string, join []string) string {
	remote := slices.IndexFunc(join, func(peer string) bool { return !isLoopback(peer) })
	if remote < 0 || !isLoopback(address) {
		return ""
	}
	return "set --gossip or OPENCLAW_GOSSIP to an address that " + join[remote] + " can reach, because gossip listens only on the loopback address " + address
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}
