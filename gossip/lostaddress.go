package gossip

import (
	"net"
	"net/netip"
	"slices"
)

// machineAddresses returns the addresses of this machine's interfaces, or none if it cannot tell.
func machineAddresses() (all []netip.Addr) {
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p.Addr())
		}
	}
	return all
}

// LostAddress returns the IP address that this node announces if its machine had it at the start,
// and no longer does. Otherwise it returns "". An address behind NAT was never the machine's.
func (g *Gossip) LostAddress() string {
	v := g.View()
	i := slices.IndexFunc(v.Members, func(m Member) bool { return m.Node == v.Self })
	if i < 0 {
		return ""
	}
	own, _ := netip.ParseAddrPort(v.Members[i].Addr) // an invalid one is in no list
	if !slices.Contains(g.firstAddresses, own.Addr()) {
		return ""
	}
	if now := machineAddresses(); len(now) == 0 || slices.Contains(now, own.Addr()) {
		return ""
	}
	return own.Addr().String()
}
