package plan

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// networkIndex finds the blocked networks of one key. A lookup costs one map access for each prefix length in use, however many networks there are.
type networkIndex struct {
	key     string
	entries map[netip.Prefix]*customer
	counts  [2][129]int32 // of networks, by family and prefix length
}

func family(network netip.Prefix) int {
	if network.Addr().Is4() {
		return 0
	}
	return 1
}

// HasBlockedNetworks reports whether any network is blocked. It takes no lock.
func (c *Customers) HasBlockedNetworks() bool { return c.hasNetworks.Load() }

// NetworkBlock returns the smallest blocked network that contains a key's value, which is an address or a network as limits count it. The result
// has only Name and Blocked, and is zero if there is no such network. It allocates nothing for a valid value.
func (c *Customers) NetworkBlock(key, value string) crdt.Customer {
	if !c.HasBlockedNetworks() {
		return crdt.Customer{}
	}
	client := parseCounted(value)
	if !client.IsValid() {
		return crdt.Customer{}
	}
	c.table.RLock()
	defer c.table.RUnlock()
	index := c.networksOf(key)
	if index == nil {
		return crdt.Customer{}
	}
	counts := &index.counts[family(client)]
	for bits := client.Bits(); bits > 0; bits-- {
		if counts[bits] == 0 {
			continue
		}
		if e := index.entries[netip.PrefixFrom(client.Addr(), bits).Masked()]; e != nil && c.isBlocked(e) {
			return crdt.Customer{Name: e.Name, Blocked: e.Blocked}
		}
	}
	return crdt.Customer{}
}

// parseCounted reads an address or a network. The result is invalid for anything else, such as a hash.
func parseCounted(value string) (network netip.Prefix) {
	if strings.Contains(value, "/") {
		network, _ = netip.ParsePrefix(value)
	} else if strings.ContainsAny(value, ".:") {
		a, _ := netip.ParseAddr(value)
		network = netip.PrefixFrom(a, a.BitLen())
	}
	return network
}

// networksOf returns the index of a key's blocked networks, or nil if the key has none. Caller holds the lock.
func (c *Customers) networksOf(key string) *networkIndex {
	for _, index := range c.networks {
		if strings.EqualFold(index.key, key) {
			return index
		}
	}
	return nil
}

// blockedNetwork returns the network that an entry with terms blocks, if any.
func (e *customer) blockedNetwork() (key string, network netip.Prefix, ok bool) {
	if !e.terms.Network || e.terms.ended {
		return "", network, false
	}
	key, value, _ := strings.Cut(e.Name, "=")
	network, err := netip.ParsePrefix(value)
	return key, network, err == nil && network.Masked().String() == value // only the canonical spelling, so that a network has one entry
}

// addNetwork indexes an entry's block, if that covers a network. Caller holds the lock.
func (c *Customers) addNetwork(e *customer) {
	key, network, ok := e.blockedNetwork()
	if !ok {
		return
	}
	index := c.networksOf(key)
	if index == nil {
		index = &networkIndex{key: key, entries: map[netip.Prefix]*customer{}}
		c.networks = append(c.networks, index)
	}
	index.entries[network] = e
	index.counts[family(network)][network.Bits()]++
	c.hasNetworks.Store(true)
}

// removeNetwork undoes addNetwork. Caller holds the lock.
func (c *Customers) removeNetwork(e *customer) {
	key, network, ok := e.blockedNetwork()
	index := c.networksOf(key)
	if !ok || index == nil {
		return
	}
	delete(index.entries, network)
	index.counts[family(network)][network.Bits()]--
}

// pruneNetworks drops the indexes that have become empty. Call it only after a change of an entry is complete. Otherwise a concurrent lookup
// could see no blocked networks, and allow a client whose block is only being replaced. Caller holds the lock.
func (c *Customers) pruneNetworks() {
	if len(c.networks) > 0 {
		c.networks = slices.DeleteFunc(c.networks, func(index *networkIndex) bool { return len(index.entries) == 0 })
		c.hasNetworks.Store(len(c.networks) > 0)
	}
}
