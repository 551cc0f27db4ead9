package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/hashicorp/go-sockaddr"
)

// advertised returns the address and port at which peers reach the node, or "" and 0 to use the
// listening address and port. A node that listens on all interfaces prefers a private address,
// because nodes in one network should not communicate over the internet.
func (g *Gossip) advertised(ctx context.Context) (addr string, port int, err error) {
	c := &g.cfg
	if c.advertisesName() { // see chooseAddress
		return "", 0, nil
	}
	if c.Advertise != "" {
		as, err := g.resolve(ctx, c.Advertise, resolveTimeout)
		if err != nil {
			return "", 0, fmt.Errorf("gossip: advertise address: %w", err)
		}
		return as[0].Addr().String(), int(as[0].Port()), nil
	}
	if c.Transport != nil || !bindsAll(c.Bind) {
		return "", 0, nil
	}
	if ip, err := sockaddr.GetPrivateIP(); err == nil && ip != "" {
		return g.avoidBridge(ctx, ip), 0, nil
	}
	all, err := net.InterfaceAddrs()
	if err == nil {
		addr, err = public(all, strings.HasPrefix(c.Bind, "["))
	}
	return addr, 0, err
}

func (r *runner) logAddress() {
	log := r.g.cfg.Logger
	if r.g.cfg.advertisesName() {
		log = log.With("name", r.g.cfg.Advertise)
	}
	log.Info("advertising the gossip address", "addr", r.addr())
}

// bindsAll reports whether a listener with this address listens on all addresses of the machine.
func bindsAll(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	return err == nil && (host == "" || net.ParseIP(host).IsUnspecified())
}

// public returns the first address that others can reach. It prefers IPv4, as not every listener
// has IPv6.
func public(all []net.Addr, ipv6 bool) (found string, err error) {
	for _, a := range all {
		net, ok := a.(*net.IPNet)
		switch {
		case !ok || !net.IP.IsGlobalUnicast():
		case net.IP.To4() != nil:
			return net.IP.String(), nil
		case found == "" && ipv6:
			found = net.IP.String()
		}
	}
	if found == "" {
		err = errors.New("gossip: cannot find an address that other nodes can reach; set one with --advertise HOST:PORT")
	}
	return found, err
}
