package config

import (
	"net/netip"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
)

// conditionNetworks reads the field ip of a condition. n is nil if the file does not have it.
func (r *reader) conditionNetworks(n ast.Node, path string) []netip.Prefix {
	if n == nil {
		return nil
	}
	setting := lenient[valueList]{n}
	before := len(r.problems)
	list := setting.decode(r, path)
	if len(r.problems) == before && (len(list) == 0 || len(list) > crdt.MaxExempt) {
		r.fail(setting.pos(), "%s: has %d values; use 1 to %d", path, len(list), crdt.MaxExempt)
		return nil
	}
	var networks []netip.Prefix
	for _, a := range list {
		r.checkHostBits(a, path)
		network, ok := parseNet(a.value)
		if ok {
			networks = append(networks, network)
		} else if a.good {
			r.fail(a.pos, "%s: invalid address %q; use an IP address or a CIDR range, such as `10.0.0.0/8`", path, a.value)
		}
	}
	return crdt.DisjointNetworks(networks)
}
