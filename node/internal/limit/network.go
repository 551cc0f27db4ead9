package limit

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// ParseNetwork parses a network in CIDR notation, and masks its host bits. An IPv4 network that is
// embedded in IPv6 is converted to IPv4, because limits count such addresses as IPv4.
func ParseNetwork(text string) (network netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		return network, false
	}
	network = key.ParseNetwork(text)
	return network, network.IsValid()
}

// ClientBits returns the length of the prefix that counts as one client in a part of the limit's
// key, for addresses of the same family as a. ok is false if that part is not the client's address.
func (l *Limit) ClientBits(part int, a netip.Addr) (bits int, ok bool) {
	if !l.isAddress(part) {
		return 0, false
	}
	return key.Parts(l.KeySpec)[part].Bits(a), true
}

func (l *Limit) isAddress(part int) bool { return key.Parts(l.KeySpec)[part].Source == key.IP }

// normalize returns the normalized form of a value for the given part of the limit's key.
func (l *Limit) normalize(part int, value string) (string, error) {
	value, err := key.Value(l.KeySpec, part, value, nil)
	if err != nil {
		return "", api.Refuse("%v", err)
	}
	return value, nil
}

// countedNetwork returns the customer value for a network in the given part of the limit's key,
// which must be the client address. If the network lies within one client's prefix (see
// ClientBits), the result is that client. If it contains several clients, the result is the network
// itself.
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

// CountedValue returns the normalized form of a customer's value for the given part of the limit's
// key. If that part is the client address, the value may also be a network in CIDR notation.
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

// A blocked network keeps covering the same addresses when the prefix length of its key is edited,
// so it can be larger or smaller than the prefix that the limit counts as one client. A larger
// block covers whole buckets, which cache that they are blocked: see networkBlock. A smaller one
// covers only some of a bucket's requests, so each request is checked against it: see AddressBlock.
// Neither check takes a lock unless such a block exists.

// clientSize is a prefix length that some limit counts as one client of a key.
type clientSize struct {
	key    string
	isIPv6 bool
	bits   int
}

// clientSizeOf returns the size of a client in a part of a key, which must be an address.
func clientSizeOf(name string, p *key.Part, isIPv6 bool) clientSize {
	if isIPv6 {
		return clientSize{name, true, p.Width}
	}
	return clientSize{name, false, p.Width4}
}

// clientSizes returns the distinct client sizes of all limits in a set.
func clientSizes(set *crdt.Set) (sizes []clientSize) {
	for i := range set.Limits {
		names, places := set.Limits[i].KeyNames()
		for at, p := range key.Parts(key.Parse(places)) {
			for _, isIPv6 := range []bool{false, true} {
				if size := clientSizeOf(names[at], &p, isIPv6); p.Source == key.IP && !slices.Contains(sizes, size) {
					sizes = append(sizes, size)
				}
			}
		}
	}
	return sizes
}

// clientSize returns the size of a client in a part of the limit's key, for the address family of a
// normalized value.
func (l *Limit) clientSize(part int, value string) clientSize {
	return clientSizeOf(l.Keys[part], &key.Parts(l.KeySpec)[part], strings.Contains(value, ":"))
}

// networkBlock returns the blocked network that contains the client address in the parts of a
// normalized key, or the zero value if there is none.
func (l *Limit) networkBlock(parts []string) (c crdt.Customer) {
	for i, value := range parts {
		if c.Blocked == "" && l.isAddress(i) {
			c = l.largerBlock(l.clientSize(i, value), value)
		}
	}
	return c
}

// largerBlock returns the smallest block that contains a client of the given size, if the key has
// any block that is larger than such a client.
func (l *Limit) largerBlock(own clientSize, value string) crdt.Customer {
	shortest, _ := l.plans.customers.BlockedLengths(own.key, own.isIPv6)
	if shortest == 0 || shortest >= own.bits {
		return crdt.Customer{}
	}
	return l.plans.customers.SmallestBlock(own.key, key.ParseNetwork(value), func(bits int, isNetwork bool) bool {
		// Blocking a single address writes one entry for each prefix length that some limit counts
		// as a client. Ignore the entries that were written for other limits, or they would block
		// more addresses in this one.
		isOfAnotherLimit := func(s clientSize) bool {
			return s.bits == bits && s.isIPv6 == own.isIPv6 && strings.EqualFold(s.key, own.key)
		}
		return isNetwork || !slices.ContainsFunc(l.plans.clients, isOfAnotherLimit)
	})
}

// AddressBlock returns the block that covers a request's address but not its whole bucket, or the
// zero value if there is none.
func (l *Limit) AddressBlock(k *key.Key) (c crdt.Customer) {
	for i, value := range k.Parts() {
		given := key.Given(k, i)
		if given == "" || c.Blocked != "" || l.PlanChanges() == 0 {
			continue
		}
		own := l.clientSize(i, value)
		if _, longest := l.plans.customers.BlockedLengths(own.key, own.isIPv6); longest > own.bits {
			c = l.plans.customers.SmallestBlock(own.key, key.ParseNetwork(given), func(bits int, _ bool) bool { return bits > own.bits })
		}
	}
	return c
}
