package caller

import (
	"net/netip"

	"github.com/openclaw/edge/node/internal/forwarded"
)

// Proxies are the networks whose word is taken for whom they speak for.
type Proxies []netip.Prefix

func (p Proxies) Trust(a netip.Addr) bool { return forwarded.Trusts(p, a) }

// Address returns the client's address: the rightmost one, of the entries of X-Forwarded-For and the peer, that is not a trusted proxy. It stops
// before an entry that is no address.
func Address(peer netip.Addr, hops []string, trusted Proxies) netip.Addr {
	return forwarded.Walk(peer, hops, trusted)
}

// Plain gives one address one form: IPv4 in IPv6 is IPv4, and a zone says only by which
// link it came.
func Plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
