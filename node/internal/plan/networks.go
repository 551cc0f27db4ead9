package plan

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// networkIndex finds the blocked addresses and networks for one key name, such as ip. It has every
// blocked value that is an address or a network, regardless of the prefix length that limits use
// for their keys, because a config edit can change that length. A lookup costs one map access for
// each prefix length in use, however many entries there are.
type networkIndex struct {
	key     string
	entries map[netip.Prefix]*customer
	counts  [2][129]int32 // of entries, by family and prefix length
}

// networks holds the indexes of all keys. The lock of Customers.table guards it.
type networks struct {
	indexes []*networkIndex // one for each key with entries
	marked  int             // the number of entries with ledger.Terms.Network
	stale   bool            // Customers.lengths is out of date
}

// keyLengths has the range of the prefix lengths in a networkIndex, by family. Both ends are 0 for
// a family without entries.
type keyLengths struct {
	key               string
	shortest, longest [2]int
}

func family(isIPv6 bool) int {
	if isIPv6 {
		return 1
	}
	return 0
}

// HasBlockedNetworks reports whether any block is marked as covering a whole network
// (ledger.Terms.Network). It takes no lock.
func (c *Customers) HasBlockedNetworks() bool { return c.hasNetworks.Load() }

// NetworkBlock returns the smallest blocked network that contains a key's value, which is an
// address or a network as limits count it. The result has only Name and Blocked, and is zero if
// there is no such network. It allocates nothing for a valid value.
func (c *Customers) NetworkBlock(name, value string) crdt.Customer {
	if !c.HasBlockedNetworks() {
		return crdt.Customer{}
	}
	return c.SmallestBlock(name, key.ParseNetwork(value), func(_ int, isNetwork bool) bool { return isNetwork })
}

// BlockedLengths returns the shortest and the longest prefix length among the blocked addresses and
// networks of a key in one address family, or zeros if there are none. It takes no lock.
func (c *Customers) BlockedLengths(name string, isIPv6 bool) (shortest, longest int) {
	all := c.lengths.Load()
	if all == nil {
		return 0, 0
	}
	for i := range *all {
		if of := &(*all)[i]; strings.EqualFold(of.key, name) {
			return of.shortest[family(isIPv6)], of.longest[family(isIPv6)]
		}
	}
	return 0, 0
}

// SmallestBlock is like NetworkBlock, but considers all blocks of addresses and networks that the
// function applies accepts. That function receives the block's prefix length and its
// ledger.Terms.Network, and must not call c.
func (c *Customers) SmallestBlock(name string, client netip.Prefix, applies func(bits int, isNetwork bool) bool) crdt.Customer {
	c.table.RLock()
	defer c.table.RUnlock()
	index := c.networks.of(name)
	if index == nil {
		return crdt.Customer{}
	}
	counts := &index.counts[family(client.Addr().Is6())]
	for bits := client.Bits(); bits > 0; bits-- { // an invalid client has -1 bits
		if counts[bits] == 0 {
			continue
		}
		e := index.entries[netip.PrefixFrom(client.Addr(), bits).Masked()]
		if e != nil && c.isBlocked(e) && applies(bits, e.isNetwork()) {
			return crdt.Customer{Name: e.Name, Blocked: e.Blocked}
		}
	}
	return crdt.Customer{}
}

func (e *customer) isNetwork() bool { return e.terms != nil && e.terms.Network }

// blockedNetwork returns the address or network that an entry blocks, if any.
func (e *customer) blockedNetwork() (name string, network netip.Prefix, ok bool) {
	if !e.hasBlock() {
		return "", network, false
	}
	name, value, _ := strings.Cut(e.Name, "=")
	network = key.ParseNetwork(value)
	return name, network, network.Bits() > 0 && key.NetworkValue(network) == value // only the canonical spelling, so that a network has one entry
}

// of returns the index of a key, or nil if it has none.
func (n *networks) of(name string) *networkIndex {
	for _, index := range n.indexes {
		if strings.EqualFold(index.key, name) {
			return index
		}
	}
	return nil
}

// add indexes an entry's block, if that covers an address or a network.
func (n *networks) add(e *customer) {
	name, network, ok := e.blockedNetwork()
	if !ok {
		return
	}
	index := n.of(name)
	if index == nil {
		index = &networkIndex{key: name, entries: map[netip.Prefix]*customer{}}
		n.indexes = append(n.indexes, index)
	}
	index.entries[network] = e
	n.count(index, network, e, 1)
}

// remove undoes add.
func (n *networks) remove(e *customer) {
	name, network, ok := e.blockedNetwork()
	if !ok {
		return
	}
	index := n.of(name)
	delete(index.entries, network)
	n.count(index, network, e, -1)
}

// count adjusts the counters for an entry that was added or removed.
func (n *networks) count(index *networkIndex, network netip.Prefix, e *customer, change int) {
	count := &index.counts[family(network.Addr().Is6())][network.Bits()]
	*count += int32(change)
	n.stale = n.stale || *count <= 1
	if e.isNetwork() {
		n.marked += change
	}
}

// publishNetworks updates what lookups read without the lock, and drops empty indexes. Call it only
// after a change of an entry is complete. Otherwise a concurrent lookup could see no blocks, and
// allow a client whose block is only being replaced. Caller holds the lock.
func (c *Customers) publishNetworks() {
	n := &c.networks
	if has := n.marked > 0; has != c.hasNetworks.Load() {
		c.hasNetworks.Store(has)
	}
	if !n.stale {
		return
	}
	n.stale = false
	n.indexes = slices.DeleteFunc(n.indexes, func(index *networkIndex) bool { return len(index.entries) == 0 })
	all := make([]keyLengths, len(n.indexes))
	for i, index := range n.indexes {
		all[i] = index.lengths()
	}
	c.lengths.Store(&all)
}

func (index *networkIndex) lengths() keyLengths {
	l := keyLengths{key: index.key}
	for family := range index.counts {
		for bits, count := range &index.counts[family] {
			if count > 0 {
				l.shortest[family], l.longest[family] = cmp.Or(l.shortest[family], bits), bits
			}
		}
	}
	return l
}
