package openclaw

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
)

// defaultAPI is where the API listens without the option http. Many applications use the same port.
var defaultAPI = netip.MustParseAddrPort(config.Default().HTTP)

const (
	resolveWithin = time.Second            // for all the host names that one check of a config looks up
	drainWithin   = 250 * time.Millisecond // an unloaded config closes its listeners and forwards its last requests in the background
	setHTTP       = "choose the API's address, or off, with http in the global block " + appName
)

// portUse is what a config does with the port of defaultAPI.
type portUse int

const (
	unused  portUse = iota
	proxied         // by a route without a limit, which may publish the API on purpose
	needed          // Caddy listens there, or a limited route proxies to it
)

// defaultPort keeps the API on defaultAPI while no loaded config needs that port.
type defaultPort struct {
	mu        sync.Mutex // guards the fields, and orders the opening and closing
	node      *node.Node // nil until it has started, and with the option http
	uses      map[*App]portUse
	drainedAt time.Time // when the last config that needed the port should have stopped using it
}

// record notes a config's use. If the config needs the port, it is closed when record returns.
func (p *defaultPort) record(a *App, use portUse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.uses[a] = max(p.uses[a], use)
	if use == needed && p.node != nil {
		if err := p.node.SetAPIOpen(false); err != nil {
			a.log.Error("the node's API had failed", "err", err)
		}
	}
}

func (p *defaultPort) forget(a *App) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uses[a] == needed {
		p.drainedAt = time.Now().Add(drainWithin)
	}
	delete(p.uses, a)
}

func (p *defaultPort) setNode(n *node.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node = n
}

// open opens the port if it may, and otherwise logs why not. It returns the API's address, or "".
func (p *defaultPort) open(log *slog.Logger) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.node == nil {
		return ""
	}
	address := defaultAPI.String()
	use := unused
	for _, u := range p.uses {
		use = max(use, u)
	}
	if use == needed {
		log.Warn("the node's API is off, because a site uses its default port; "+setHTTP, "address", address)
		return ""
	}
	time.Sleep(time.Until(p.drainedAt))
	if err := p.node.SetAPIOpen(true); err != nil {
		log.Warn("the node's API is off, because its default port is taken; "+setHTTP, "address", address, "err", err)
		return ""
	}
	if use == proxied {
		log.Warn("a route proxies to the node's API, so its visitors can empty any bucket; unless you intend that, "+setHTTP, "address", address)
	}
	return address
}

// useByUpstreams returns the greatest use of the port by any of the upstreams.
func useByUpstreams(upstreams []upstream) portUse {
	ctx, cancel := context.WithTimeout(context.Background(), resolveWithin)
	defer cancel()
	use := unused
	for _, u := range upstreams {
		if !slices.ContainsFunc(hostsOnDefaultPort(ctx, u.address), isLocal) {
			continue
		}
		if u.limited {
			return needed
		}
		use = proxied
	}
	return use
}

// listensOnDefault reports whether a listener on one of the addresses would conflict with the API's.
func listensOnDefault(addresses []string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), resolveWithin)
	defer cancel()
	conflicts := func(ip net.IP) bool { return ip.IsUnspecified() || ip.Equal(defaultAPI.Addr().AsSlice()) }
	return slices.ContainsFunc(addresses, func(address string) bool { return slices.ContainsFunc(hostsOnDefaultPort(ctx, address), conflicts) })
}

// hostsOnDefaultPort resolves a network address of Caddy if it includes the port of defaultAPI. A
// host that depends on the request may be loopback.
func hostsOnDefaultPort(ctx context.Context, address string) []net.IP {
	at, err := caddy.ParseNetworkAddress(caddy.NewReplacer().ReplaceKnown(address, ""))
	port := uint(defaultAPI.Port())
	if err != nil || port < at.StartPort || port > at.EndPort {
		return nil
	}
	if at.Host == "" || at.Host == "localhost" || strings.Contains(at.Host, "{") {
		return []net.IP{defaultAPI.Addr().AsSlice()}
	}
	hosts, _ := net.DefaultResolver.LookupIP(ctx, "ip", at.Host) // a name that does not resolve is not this machine's
	return hosts
}

// isLocal reports whether ip is this machine's. An application there usually listens on all
// addresses, which the API's listener would prevent.
func isLocal(ip net.IP) bool {
	own, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
