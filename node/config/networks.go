package config

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/netset"
)

const (
	maxNetworks = crdt.MaxExempt // of a setting that takes addresses
	maxExpanded = 1_000_000      // bounds the memory of a reload; far fewer fit into the replicated limits
)

// addressList is an entry of the section networks. Only the reader knows its name: a Config has the
// expanded addresses.
type addressList struct {
	entry[networkSchema]
	networks          netset.Set
	isStarted, isRead bool
}

// listName matches no address, because it has neither a dot nor a colon.
var listName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)

// networks reads the named address lists.
func (r *reader) networks(section mapping[networkSchema]) {
	r.lists = map[string]*addressList{}
	for _, e := range section {
		if !listName.MatchString(e.Name.value) {
			r.fail(e.Name.pos, "networks: invalid name %q; use 1 to 64 letters, digits, '_' or '-', and start with a letter", e.Name.value)
		}
		r.lists[e.Name.value] = &addressList{entry: e}
	}
	for _, e := range section {
		r.expand(r.lists[e.Name.value])
	}
}

// expand returns the networks of a list, and reads it on the first call.
func (r *reader) expand(l *addressList) netset.Set {
	path := "networks." + l.Name.value
	if l.isStarted {
		if !l.isRead {
			r.fail(l.Name.pos, "%s: the list includes itself", path)
		}
		return l.networks
	}
	l.isStarted = true
	switch file, values := l.Value.File, l.Value.Addresses; {
	case file.set == (len(values) > 0):
		r.fail(l.Name.pos, "%s: needs either addresses or a file", path)
	case file.good:
		l.networks = r.networkFile(file, path)
	default:
		l.networks = netset.Merge(r.addresses(values, path))
	}
	l.isRead = true
	return l.networks
}

// address returns the networks that a value stands for. It is an address, a CIDR range or the name
// of a list.
func (r *reader) address(a at[string], path string) []netip.Prefix {
	if !a.good || r.expanded > maxExpanded {
		return nil
	}
	if l := r.lists[a.value]; l != nil {
		networks := r.expand(l)
		r.expanded += len(networks)
		if r.expanded > maxExpanded {
			r.fail(a.pos, "%s: the names in the file stand for more than %d networks together", path, maxExpanded)
		}
		return networks
	}
	r.checkHostBits(a, path)
	if network, ok := parseNet(a.value); ok {
		return []netip.Prefix{network}
	}
	names := ""
	if strings.HasPrefix(path, "networks.") {
		names = ", the name of another list, or {file: PATH}"
	} else if len(r.lists) > 0 {
		names = fmt.Sprintf(", or a name from networks (%s)", strings.Join(slices.Sorted(maps.Keys(r.lists)), ", "))
	}
	r.fail(a.pos, "%s: invalid address %q; use an IP address or a CIDR range, such as `10.0.0.0/8`%s", path, a.value, names)
	return nil
}

func (r *reader) addresses(values []at[string], path string) (networks []netip.Prefix) {
	for _, a := range values {
		networks = append(networks, r.address(a, path)...)
	}
	return networks
}

// mergeNamed merges the networks of a setting if one of its values names a list, and then checks
// their number. Other settings stay as they are written, because every release must compute the
// same hash of their limits.
func (r *reader) mergeNamed(networks []netip.Prefix, values []at[string], path string) []netip.Prefix {
	if slices.ContainsFunc(values, func(a at[string]) bool { return r.lists[a.value] != nil }) {
		networks = netset.Merge(networks)
	}
	if len(networks) > maxNetworks {
		r.fail(values[0].pos, "%s: has %d networks after merging; the maximum is %d", path, len(networks), maxNetworks)
		return nil
	}
	return networks
}

// conditionNetworks reads the field ip of a condition. n is nil if the file does not have it.
func (r *reader) conditionNetworks(n ast.Node, path string) []netip.Prefix {
	if n == nil {
		return nil
	}
	setting := lenient[valueList]{n}
	before := len(r.problems)
	list := setting.decode(r, path)
	if len(r.problems) == before && len(list) == 0 {
		r.fail(setting.pos(), "%s: has 0 values; use 1 to %d", path, maxNetworks)
		return nil
	}
	return crdt.DisjointNetworks(r.mergeNamed(r.addresses(list, path), list, path))
}

// checkHostBits reports a network with bits beyond its prefix, which usually means that the length
// has lost a digit.
func (r *reader) checkHostBits(a at[string], path string) {
	network, err := netip.ParsePrefix(a.value)
	if err == nil && network != network.Masked() {
		r.fail(a.pos, "%s: %s has bits beyond its prefix, so it covers all of %s; correct the address or the length", path, a.value, network.Masked())
	}
}
