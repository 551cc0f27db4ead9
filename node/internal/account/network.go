package account

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
)

// network is a customer's value in CIDR notation, for a key whose source is the client's address. For any other customer, Prefix is invalid.
type network struct {
	netip.Prefix
	finer   []string // names of the limits that see several clients in this network
	counted bool     // some limit treats the network as one client, or as part of one client
	reached bool     // some limit treats the network as one client, or as several clients
}

// networkOf parses a customer's value as a network, and compares its size with the prefix length that each limit treats as one client.
func (s *Service) networkOf(key, value string) (n network) {
	prefix, ok := limit.ParseNetwork(value)
	if !ok {
		return n
	}
	limits, _ := s.Limiter.Limits()
	for _, l := range limits {
		for i, name := range l.Keys {
			bits, isAddress := l.ClientBits(i, prefix.Addr())
			if !isAddress || !strings.EqualFold(name, key) {
				continue
			}
			n.Prefix, n.counted, n.reached = prefix, n.counted || bits <= prefix.Bits(), n.reached || bits >= prefix.Bits()
			if bits > prefix.Bits() {
				n.finer = append(n.finer, l.Name)
			}
		}
	}
	return n
}

// isWide reports whether some limit sees several clients in the network.
func (n network) isWide() bool { return n.finer != nil }

// checkPlan rejects a plan that no limit would apply.
func (n network) checkPlan() error {
	if n.isWide() && !n.counted {
		return api.Refuse("the network %s contains several clients, so it can only be blocked; assign the plan to a single address", n)
	}
	return nil
}

// checkOverride rejects an override that its limit would not apply.
func (n network) checkOverride(name string) error {
	if slices.Contains(n.finer, name) {
		return api.Refuse("overrides.%s: this limit counts several clients in the network %s; set the override for a single address", name, n)
	}
	return nil
}

// CheckClient returns an error if value is an IPv4 network with several clients. It is for requests that read the usage of one client.
func (s *Service) CheckClient(key, value string) error {
	if n := s.networkOf(key, value); n.isWide() && n.Addr().Is4() {
		return api.Refuse("the network %s contains several clients, and usage is counted for each; specify a single address", n)
	}
	return nil
}

// BlockedNetwork returns the name of a larger blocked network that contains the customer, or "" if there is none. value must be a result of Values.
func (s *Service) BlockedNetwork(key, value string) string {
	if !s.Customers.HasBlockedNetworks() {
		return ""
	}
	if prefix, ok := limit.ParseNetwork(value); ok { // shorten the prefix, so that the network does not match itself
		value = netip.PrefixFrom(prefix.Addr(), prefix.Bits()-1).String()
	}
	return s.Customers.NetworkBlock(key, value).Name
}

// leftovers returns updates that also lift the block, or clear the account, of entries that store the network under a spelling that no limit
// uses. Such entries were written with a different ipv6_prefix, or by a release that did not normalize networks.
func (s *Service) leftovers(c *Change, n network, values []string) (updates []ledger.Update) {
	if !n.IsValid() || c.Blocked == nil || *c.Blocked != "" {
		return nil
	}
	for _, value := range slices.Compact([]string{n.String(), c.Value}) {
		a := s.Customers.Account(c.Key, value)
		if slices.Contains(values, value) || !a.IsSet() {
			continue
		}
		u := ledger.Update{Key: c.Key, Value: value, Block: c.Blocked}
		if c.Clear {
			u.Plan = new(string)
			for _, o := range a.Overrides {
				u.Overrides = append(u.Overrides, ledger.Override{Limit: o.Limit})
			}
		}
		updates = append(updates, u)
	}
	return updates
}
