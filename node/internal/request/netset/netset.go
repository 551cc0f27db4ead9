// Package netset merges lists of IP networks, and searches them in logarithmic time.
package netset

import (
	"net/netip"
	"slices"

	"github.com/openclaw/edge/crdt"
)

// Set is a sorted list of disjoint networks, as Merge returns it.
type Set []netip.Prefix

// Truster is a request that can look for its trusted proxies in a Set.
type Truster interface{ TrustAlso(proxies Set) }

// Merge returns the shortest list of networks that has the same addresses as list, which it does
// not modify.
func Merge(list []netip.Prefix) Set {
	var merged Set
	for _, network := range crdt.DisjointNetworks(list) {
		// Two disjoint networks with the same parent are its halves.
		for len(merged) > 0 && network.Bits() > 0 && parent(merged[len(merged)-1]) == parent(network) {
			merged, network = merged[:len(merged)-1], parent(network)
		}
		merged = append(merged, network)
	}
	return merged
}

func parent(network netip.Prefix) netip.Prefix {
	return netip.PrefixFrom(network.Addr(), network.Bits()-1).Masked()
}

// Contains reports whether an address is in the set.
func (s Set) Contains(a netip.Addr) bool {
	i, found := s.search(a)
	if !found {
		i--
	}
	return i >= 0 && s[i].Contains(a)
}

// Overlaps reports whether any address of a network is in the set.
func (s Set) Overlaps(network netip.Prefix) bool {
	i, _ := s.search(network.Addr())
	return i < len(s) && s[i].Overlaps(network) || i > 0 && s[i-1].Overlaps(network)
}

// search returns the index of the first network that does not start before a, and whether it starts
// at a.
func (s Set) search(a netip.Addr) (int, bool) {
	return slices.BinarySearchFunc(s, a, func(network netip.Prefix, a netip.Addr) int { return network.Addr().Compare(a) })
}
