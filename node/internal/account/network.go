package account

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/request/key"
)

// network is a customer's value in CIDR notation, for a key whose source is the client's address.
// For any other customer, Prefix is invalid.
type network struct {
	netip.Prefix
	finer   []string // names of the limits that see several clients in this network
	counted bool     // some limit treats the network as one client, or as part of one client
}

// networkOf parses a customer's value as a network, and compares its size with the prefix length
// that each limit treats as one client.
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
			n.Prefix, n.counted = prefix, n.counted || bits <= prefix.Bits()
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

// checkHostBits rejects a network whose address has bits beyond its prefix. The parameter value is
// the text of n.
func (n network) checkHostBits(value string) error {
	if !n.IsValid() {
		return nil
	}
	given, _ := netip.ParsePrefix(value)
	if given == given.Masked() {
		return nil
	}
	return api.Refuse("%s has bits beyond its prefix length, and would cover all of %s; correct the length, or write %[2]s if you mean that network", given, given.Masked())
}

// CheckClient returns an error if value is an IPv4 network with several clients. It is for requests
// that read the usage of one client.
func (s *Service) CheckClient(key, value string) error {
	if n := s.networkOf(key, value); n.isWide() && n.Addr().Is4() {
		return api.Refuse("the network %s contains several clients, and usage is counted for each; specify a single address", n)
	}
	return nil
}

// IsNetwork reports whether a customer is a network of several clients, which has no usage of its own.
func IsNetwork(s *Service, key, value string) bool {
	n := s.networkOf(key, value)
	return n.isWide() && (n.Addr().Is4() || !n.counted)
}

// clientBits returns the prefix lengths that limits count as one client of a key, in the address
// family of a. It is empty if the key is not the client's address.
func (s *Service) clientBits(name string, a netip.Addr) (lengths []int) {
	for _, l := range s.Limiter.InForce().All {
		for i := range l.Keys {
			if bits, isAddress := l.ClientBits(i, a); isAddress && strings.EqualFold(l.Keys[i], name) {
				lengths = append(lengths, bits)
			}
		}
	}
	return lengths
}

// BlockedNetwork returns the name of a larger blocked network that contains the customer, or "" if
// there is none. value must be a result of Values.
func (s *Service) BlockedNetwork(key, value string) string { return BlockedBy(s, key, value, value) }

// BlockedBy returns the name of the smallest block that covers an address or a network (the
// parameter value), or "" if there is none. It leaves out the customer's own entry, which the
// parameter shown identifies.
func BlockedBy(s *Service, name, value, shown string) string {
	client, own := key.ParseNetwork(value), key.ParseNetwork(shown).Bits()
	lengths := s.clientBits(name, client.Addr())
	if lengths == nil {
		return ""
	}
	return s.Customers.SmallestBlock(name, client, func(bits int, isNetwork bool) bool {
		isOfAnotherLimit := slices.Contains(lengths, bits) && bits < slices.Max(lengths) && !isNetwork
		isWrittenWithOwn := slices.Contains(lengths, bits) && bits > own
		return bits != own && !isOfAnotherLimit && !isWrittenWithOwn
	}).Name
}

// isUncounted reports whether a stored value is an address or a network that no limit counts as one
// client.
func (s *Service) isUncounted(name, value string) bool {
	network := key.ParseNetwork(value)
	if !network.IsValid() {
		return false
	}
	lengths := s.clientBits(name, network.Addr())
	return lengths != nil && !slices.Contains(lengths, network.Bits())
}

// Entries returns the values that identify the stored accounts which c writes, or which a read
// shows if c changes nothing. These are normally the results of Service.Values. But after the
// prefix length of an IP key was edited, c may refer to an account that was stored with the old
// length, and Entries then returns that one. The result is the same before and after c is applied.
func Entries(s *Service, c *Change) (values []string, orphaned bool, err error) {
	values, orphaned, err = s.Values(c.Key, c.Value)
	if err != nil || !s.isUncounted(c.Key, c.Value) {
		return values, orphaned, err
	}
	exact := key.NetworkValue(key.ParseNetwork(c.Value))
	if !slices.Contains(values, exact) && s.meansPart(c, exact, values[0]) {
		return []string{exact}, false, nil
	}
	return values, orphaned, nil
}

// meansPart reports which of two stored accounts a change refers to. The parameter client is a
// network that a limit counts as one client, and the parameter part is an address or a smaller
// network inside it. The result is true for the account of the smaller one.
func (s *Service) meansPart(c *Change, part, client string) bool {
	assigns := c.Plan != nil && *c.Plan != ""
	for _, o := range c.Overrides {
		assigns = assigns || o != nil
	}
	old := s.Customers.Account(c.Key, part)
	switch {
	case assigns && c.Blocked == nil: // a plan or an override works only for the whole client
		return false
	case old.IsSet():
		return true
	case assigns || old.Changed() == 0:
		return false
	case c.Blocked != nil && *c.Blocked != "":
		return false
	}
	// The smaller network's entry has expired or was removed. Repeating that removal must not clear
	// the account of the whole client. But an address without a prefix length is also the usual
	// name for the whole client, so it means the client again once the client's account has changed.
	isRemoval := c.Blocked != nil || c.Plan != nil || c.Overrides != nil
	current := s.Customers.Account(c.Key, client)
	changedSince := current.Changed().Time().After(old.Changed().Time())
	return isRemoval && (strings.Contains(c.Value, "/") || !changedSince)
}

// coversAll reports whether the block that a change writes for one network (the parameter value)
// applies to every address in it, in every limit. A change writes one entry for each prefix length
// that limits use, and only the smallest network applies everywhere. Each wider one applies only to
// the limits that count it as one client.
func (s *Service) coversAll(c *Change, value string, values []string) bool {
	own, isNetwork := limit.ParseNetwork(value)
	if !isNetwork || s.clientBits(c.Key, own.Addr()) == nil {
		return false
	}
	return !slices.ContainsFunc(values, func(other string) bool { return key.ParseNetwork(other).Bits() > own.Bits() })
}

// leftovers handles a change that unblocks a network or clears its account. A release that did not
// normalize networks may have stored the same network under a spelling that no limit uses.
// leftovers returns the updates that apply the change to those entries too.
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
