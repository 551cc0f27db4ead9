package crdt

import (
	"cmp"
	"net/netip"
	"slices"
)

// networks is a sorted list of disjoint networks.
type networks []netip.Prefix

// newNetworks masks and sorts a list of networks for binary search. Any two networks are either
// disjoint or nested, so dropping the inner ones leaves a disjoint list.
func newNetworks(list []netip.Prefix) networks {
	var sorted, outer networks
	for _, net := range list {
		sorted = append(sorted, net.Masked())
	}
	slices.SortFunc(sorted, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	for _, net := range sorted {
		if len(outer) == 0 || !outer[len(outer)-1].Contains(net.Addr()) {
			outer = append(outer, net)
		}
	}
	return outer
}

// DisjointNetworks returns a list of networks in the form that Condition.Networks requires: masked,
// sorted, and without any network that another one contains.
func DisjointNetworks(list []netip.Prefix) []netip.Prefix { return newNetworks(list) }

// contain reports whether one of the networks contains all of net.
func (n networks) contain(net netip.Prefix) bool {
	i, found := slices.BinarySearchFunc(n, net.Addr(), func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	if !found {
		i--
	}
	return i >= 0 && n[i].Bits() <= net.Bits() && n[i].Contains(net.Addr())
}
