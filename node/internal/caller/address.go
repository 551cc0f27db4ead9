package caller

import (
	"net/netip"

	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// Proxies lists the networks of the proxies that are trusted to report the client's address in
// X-Forwarded-For.
type Proxies []netip.Prefix

func (p Proxies) Trust(a netip.Addr) bool { return forwarded.Trusts(p, a) }

// Address returns the client's address. It reads from the peer backwards through hops, the values
// of X-Forwarded-For, and returns the first address that is not a trusted proxy. If it reaches an
// entry that is not an address, it returns the proxy that wrote the entry.
func Address(peer netip.Addr, hops []string, trusted Proxies) netip.Addr {
	return forwarded.Walk(peer, hops, trusted.Trust)
}

// Plain returns the canonical form of an address. It converts an IPv4-mapped IPv6 address to IPv4,
// and removes the zone, which only names the local link.
func Plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
