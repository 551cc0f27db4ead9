package limit

import (
	"net/netip"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
)

// ParseNetwork parses a network in CIDR notation, and masks its host bits. An IPv4 network that is embedded in IPv6 is converted to IPv4, because
// limits count such addresses as IPv4.
func ParseNetwork(text string) (network netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		return network, false
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, false
	}
	const embeddedAt = 128 - 32
	network = network.Masked()
	if network.Bits() >= embeddedAt {
		// fails for true IPv6, to which AppendNet adds a prefix length
		if a, err := netip.ParseAddr(string(api.AppendNet(nil, network.Addr().Unmap(), 128))); err == nil {
			return netip.PrefixFrom(a, network.Bits()-embeddedAt), true
		}
	}
	return network, true
}

// ClientBits returns the length of the prefix that counts as one client in a part of the limit's key, for addresses of the same family as a.
// ok is false if that part is not the client's address.
func (l *Limit) ClientBits(part int, a netip.Addr) (bits int, ok bool) {
	if !l.isAddress(part) {
		return 0, false
	}
	return key.Parts(l.spec())[part].Bits(a), true
}

func (l *Limit) isAddress(part int) bool { return key.Parts(l.spec())[part].Source == key.IP }

// normalize returns the normalized form of a value for the given part of the limit's key.
func (l *Limit) normalize(part int, value string) (string, error) {
	value, err := key.Value(l.spec(), part, value, nil)
	if err != nil {
		return "", api.Refuse("%v", err)
	}
	return value, nil
}

// countedNetwork returns the customer value for a network in the given part of the limit's key, which must be the client address. If the network lies
// within one client's prefix (see ClientBits), the result is that client. If it contains several clients, the result is the network itself.
func (l *Limit) countedNetwork(part int, network netip.Prefix) (string, error) {
	bits, _ := l.ClientBits(part, network.Addr())
	switch {
	case network.Bits() == 0:
		return "", api.Refuse("the network %s contains every address; specify a smaller one, or set capacity: 0 on the limit to deny everybody", network)
	case network.Bits() < bits:
		return network.String(), nil
	}
	return l.normalize(part, network.Addr().String())
}

// CountedValue returns the normalized form of a customer's value for the given part of the limit's key. If that part is the client address, the value
// may also be a network in CIDR notation.
func (l *Limit) CountedValue(part int, value string) (string, error) {
	if !l.isAddress(part) || !strings.Contains(value, "/") {
		return l.normalize(part, value)
	}
	network, ok := ParseNetwork(value)
	if !ok {
		return "", api.Refuse("invalid network %.64q; expected CIDR notation, such as 203.0.113.0/24 or 2001:db8::/48", api.Redact(value))
	}
	return l.countedNetwork(part, network)
}

// networkBlock returns the blocked network that contains the client address in the parts of a normalized key, or the zero value if there is none.
func (l *Limit) networkBlock(parts []string) (c crdt.Customer) {
	if !l.plans.customers.HasBlockedNetworks() {
		return c
	}
	for i, value := range parts {
		if c.Blocked == "" && l.isAddress(i) {
			c = l.plans.customers.NetworkBlock(l.Keys[i], value)
		}
	}
	return c
}
