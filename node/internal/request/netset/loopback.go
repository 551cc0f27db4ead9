package netset

import (
	"net"
	"net/netip"
	"strings"
)

// IsLoopback reports whether HOST or HOST:PORT is this machine alone. It asks no name server.
func IsLoopback(host string) bool {
	if strings.HasPrefix(host, "127.0.0.1:") { // the usual case, for which each vote asks twice
		return true
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || ip.Unmap().IsLoopback()
}
