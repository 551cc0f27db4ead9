package key

import (
	"net/netip"
	"strings"
)

// Given returns the i-th value as the request had it, if that is an address which normalization has
// changed. Otherwise it returns "". Normalization can reduce an address to its network, but a block
// may cover only a part of that network, so blocks are checked against this value.
func Given(k *Key, i int) string {
	if i < MaxParts {
		return k.given[i]
	}
	return ""
}

// isReduced reports whether Given must return value, the i-th value of a request, whose normalized
// form is normal.
func isReduced(s Spec, i int, value, normal string) bool {
	return s.parts[i].Source == IP && i < MaxParts && value != normal
}

// ParseNetwork reads a network in CIDR notation, or an address, which is a network of one. It masks
// the host bits, and converts IPv4 that is embedded in IPv6. The result is invalid for any other text.
func ParseNetwork(text string) netip.Prefix {
	if !strings.ContainsAny(text, ".:") { // such as a hash; a failed parse would allocate
		return netip.Prefix{}
	}
	if !strings.Contains(text, "/") {
		a, _ := ParseAddr(text)
		a = Unwrap(a)
		return netip.PrefixFrom(a, a.BitLen())
	}
	const embeddedAt = 128 - WholeIPv4
	network, _ := netip.ParsePrefix(text)
	network = network.Masked()
	if plain := Unwrap(network.Addr().Unmap()); plain.Is4() && network.Bits() >= embeddedAt {
		return netip.PrefixFrom(plain, network.Bits()-embeddedAt)
	}
	return network
}

// NetworkValue returns a network as keys and the names of customers spell it: in CIDR notation,
// except for a single IPv4 address.
func NetworkValue(network netip.Prefix) string {
	if network.Addr().Is4() && network.IsSingleIP() {
		return network.Addr().String()
	}
	return network.String()
}
