package limit

import (
	"net/netip"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// ParseNetwork reads a network in CIDR notation, and masks its host bits. IPv4 addresses that are embedded in IPv6 become IPv4, as limits count them.
func ParseNetwork(text string) (network netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		return network, false
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, false
	}
	const embeddedAt = 128 - 32
	if network = network.Masked(); network.Bits() >= embeddedAt {
		if a, err := netip.ParseAddr(string(api.AppendNet(nil, network.Addr().Unmap(), 128))); err == nil { // IPv6 would have a prefix length
			return netip.PrefixFrom(a, network.Bits()-embeddedAt), true
		}
	}
	return network, true
}

// ClientBits returns the length of the prefix that counts as one client in a part of the limit's key, for addresses of the same family as a.
// ok is false if that part is not the client's address.
func (l *Limit) ClientBits(part int, a netip.Addr) (bits int, ok bool) {
	if !isAddress(l.Places[part]) {
		return 0, false
	}
	if a.Is4() {
		return a.BitLen(), true
	}
	counted, _ := api.Counted(l.Places[part], "2001:db8::") // any address shows the length
	client, _ := netip.ParsePrefix(counted)
	return client.Bits(), true
}

// countedNetwork returns what a part of the limit's key, which must be the address, counts a network as: the client that contains it, or the network
// itself if it contains several.
func (l *Limit) countedNetwork(part int, network netip.Prefix) (string, error) {
	switch bits, _ := l.ClientBits(part, network.Addr()); {
	case network.Bits() == 0:
		return "", api.Refuse("the network %s contains every address; specify a smaller one, or set capacity: 0 on the limit to deny everybody", network)
	case network.Bits() < bits:
		return network.String(), nil
	}
	return api.Counted(l.Places[part], network.Addr().String())
}

// CountedValue returns what a part of the limit's key counts a customer's value as. For the address, the value may be a network.
func (l *Limit) CountedValue(part int, value string) (string, error) {
	if !isAddress(l.Places[part]) || !strings.Contains(value, "/") {
		return api.Counted(l.Places[part], value)
	}
	network, ok := ParseNetwork(value)
	if !ok {
		return "", api.Refuse("invalid network %.64q; expected CIDR notation, such as 203.0.113.0/24 or 2001:db8::/48", value)
	}
	return l.countedNetwork(part, network)
}

// networkBlock returns the blocked network that contains the address among the parts of a normalized key. It is zero if there is none.
func (l *Limit) networkBlock(parts []string) (c crdt.Customer) {
	if !l.plans.customers.HasBlockedNetworks() {
		return c
	}
	for i, value := range parts {
		if c.Blocked == "" && isAddress(l.Places[i]) {
			c = l.plans.customers.NetworkBlock(l.Keys[i], value)
		}
	}
	return c
}

// HidesAddress tells whether blocked networks need the parts that a bucket's key was made of: in a composite key that is too long, every part is
// replaced by its hash.
func (l *Limit) HidesAddress(key string) bool {
	return len(l.Keys) > 1 && l.plans != nil && l.plans.customers.HasBlockedNetworks() && !strings.ContainsAny(key, ".:") && l.ByAddress()
}

// PartsInPath returns the normalized parts of a composite key that a path names, before they are hashed for their length.
func (l *Limit) PartsInPath(key string) []string {
	parts := api.Values(key, len(l.Keys))
	for i, value := range parts {
		parts[i] = api.InPath(l.Places[i:i+1], value)
	}
	return parts
}
