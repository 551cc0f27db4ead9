package gossip

import (
	"net/netip"
	"strings"
	"testing"
)

func TestOnlyDefaultBridgesAreAvoided(t *testing.T) {
	for text, want := range map[string]bool{
		"docker0 172.17.0.1/16": true, "br-0123456789ab 172.18.0.1/16": true, "podman0 10.88.0.1/16": true, "virbr0 192.168.122.1/24": true,
		"eth0 172.17.0.1/16": false, "docker0 172.17.0.1/24": false, "br-lan 192.168.1.1/16": false, "wg0 10.0.0.1/16": false,
	} {
		_, network, _ := strings.Cut(text, " ")
		if a := netip.MustParsePrefix(network).Addr(); (ownAddresses{a: text}).isBridge(a) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

func TestABridgeIsAvoidedOnlyForSeedsOnOtherMachines(t *testing.T) {
	bridge, public, public6 := netip.MustParseAddr("172.17.0.1"), netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")
	own := ownAddresses{bridge: "docker0 172.17.0.1/16", public: "eth0", public6: "eth0"}
	route := func(a netip.AddrPort) (netip.Addr, bool) {
		switch {
		case netip.PrefixFrom(bridge, 16).Contains(a.Addr()):
			return bridge, true
		case a.Addr().Is6():
			return public6, true
		}
		return public, true
	}
	for join, want := range map[string]netip.Addr{
		"": {}, "203.0.113.1 127.0.1.1": {}, "172.17.0.2": {},
		"203.0.113.1 203.0.113.2": public, "172.17.0.2 2001:db8::2 203.0.113.2": public, "2001:db8::2": public6,
	} {
		var seeds []seed
		for ip := range strings.FieldsSeq(join) {
			seeds = append(seeds, seed{addrs: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr(ip), 7946)}})
		}
		if got, _ := own.sourceForRemote(seeds, route); got != want {
			t.Errorf("%q: %v, want %v", join, got, want)
		}
	}
}
