package gossip

import (
	"context"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// localBridge matches the name and address of the bridges that Docker, Podman and libvirt create by
// default. Other machines have the same addresses. A docker0 with another network may be routed, as
// under flannel.
var localBridge = regexp.MustCompile(`^(docker0 172\.17\.0\.1/16|(br-[0-9a-f]{12}|docker_gwbridge) .*|(cni-)?podman0 10\.88\.0\.1/16|virbr0 192\.168\.122\.1/24)$`)

// ownAddresses maps this machine's addresses to their interfaces, such as "docker0 172.17.0.1/16".
type ownAddresses map[netip.Addr]string

// listOwnAddresses leaves out the interfaces that it cannot read.
func listOwnAddresses() ownAddresses {
	own := ownAddresses{}
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				own[prefix.Addr()] = i.Name + " " + prefix.String()
			}
		}
	}
	return own
}

func (own ownAddresses) isBridge(a netip.Addr) bool {
	return localBridge.MatchString(own[a])
}

// avoidBridge returns ip, unless that belongs to a local bridge and a seed is on another machine.
// Then it returns the address from which this machine reaches that seed.
func (g *Gossip) avoidBridge(ctx context.Context, ip string) string {
	own := listOwnAddresses()
	if a, err := netip.ParseAddr(ip); err != nil || !own.isBridge(a) {
		return ip
	}
	if source, ok := own.sourceForRemote(g.resolveSeeds(ctx, g.cfg.Seeds), sourceFor); ok {
		return source.String()
	}
	return ip
}

// sourceForRemote returns the address from which this machine reaches a seed that is neither on it
// nor in one of its containers. It prefers IPv4.
func (own ownAddresses) sourceForRemote(seeds []seed, route func(netip.AddrPort) (netip.Addr, bool)) (netip.Addr, bool) {
	var addrs []netip.AddrPort
	for _, e := range seeds {
		addrs = append(addrs, e.addrs...)
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	for _, a := range addrs {
		isLocal := own[a.Addr()] != "" || !a.Addr().IsGlobalUnicast()
		if source, ok := route(a); ok && !isLocal && !own.isBridge(source) {
			return source, true
		}
	}
	return netip.Addr{}, false
}
