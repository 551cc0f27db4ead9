package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/persist/dial"
)

// A host name in Config.Advertise may resolve to an address that does not lead to this node, so the
// node tests an address before it announces it. DESIGN.md has the rules. All of this runs on the
// joiner's goroutine until the node has joined, and on that of keepEntry afterwards.

const (
	recheckEvery    = 2 * time.Second // interval between checks of the name while no peer reaches the node
	identifyTimeout = time.Second     // for a connection, and again for its message to arrive
	maxWitnesses    = 8               // most peers that one check asks
)

// advertisesName reports whether Advertise has a host name, rather than an IP address or nothing.
func (c *Config) advertisesName() bool {
	host, _, _ := net.SplitHostPort(c.Advertise)
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

// checkName returns an error if the advertised name is invalid or does not exist. An outage of DNS
// is not an error, because the node waits for its end.
func (g *Gossip) checkName(ctx context.Context) error {
	if !g.cfg.advertisesName() || g.cfg.AwaitAdvertise {
		return nil
	}
	_, err := g.resolve(ctx, g.cfg.Advertise, resolveTimeout)
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || ctx.Err() != nil || ok && !dns.IsNotFound {
		return nil //nolint:nilerr // the node waits for DNS, or is stopping
	}
	return fmt.Errorf("gossip: advertise address: %w", err)
}

// awaitAddress returns once the node has an address that it may announce, or ctx ends. It reports
// whether there was none at first.
func (r *runner) awaitAddress(ctx context.Context) (waited bool) {
	for r.g.cfg.advertisesName() && !r.checkAddress(ctx) && sleep(ctx, resolveEvery) {
		waited = true
	}
	return waited
}

// checkAddress resolves the advertised name again, unless a peer reaches the node. It reports
// whether the node may announce its address.
func (r *runner) checkAddress(ctx context.Context) bool {
	v, old := r.view(), r.ml.Load()
	var err error
	if !slices.ContainsFunc(v.Members, func(m Member) bool { return m.Node != v.Self && time.Since(m.HeardAt) < r.g.cfg.Lease }) {
		err = r.chooseAddress(ctx)
	}
	if ctx.Err() != nil {
		return false
	}
	if err != nil {
		r.explain(fmt.Sprintf("cannot advertise %s: %v", r.g.cfg.Advertise, err))
		return false
	}
	r.notJoining.Store(nil)
	if old.hidden || r.addr() != old.addr {
		r.logAddress()
	}
	return true
}

// explain publishes why the node stays out of the roster, and logs the reason if it is new.
func (r *runner) explain(why string) {
	if old := r.notJoining.Swap(&why); old == nil || *old != why {
		r.g.cfg.Logger.Warn(why)
	}
}

// chooseAddress moves the node to the best address of its name. If it returns an error, the node's
// address is unchanged.
func (r *runner) chooseAddress(ctx context.Context) error {
	current, err := netip.ParseAddrPort(r.addr())
	if err != nil {
		return err
	}
	hasAddress := !r.ml.Load().hidden
	resolved, err := r.g.resolve(ctx, r.g.cfg.Advertise, dial.LookupTimeout)
	if err != nil {
		if !hasAddress {
			return errors.New("the name does not resolve; correct it or repair DNS")
		}
		resolved = []netip.AddrPort{current}
	}
	peers := r.peerAddresses(ctx)
	addrs, cause := r.withoutLoopback(resolved, peers)
	if i := slices.Index(addrs, current); i > 0 {
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	found := r.identifyAll(ctx, addrs)
	own, usable := found[fromSelf], slices.Concat(found[fromSelf], found[noReply])
	switch {
	case len(usable) == 0:
		return fmt.Errorf("another process answers at %s; point the name at this machine, or stop this node if it was replaced", addrs[0])
	case len(usable) == 1 && len(own) == 1 && cause == nil:
		return r.moveTo(own[0], false)
	}

	witnesses := r.identifyAll(ctx, peers[:min(len(peers), maxWitnesses)])[fromPeer]
	if ctx.Err() != nil { // the silence means nothing
		return ctx.Err()
	}
	if len(witnesses) == 0 {
		if hasAddress && len(own) == 0 { // nothing shows that another address is better
			return nil
		}
		return r.moveTo(usable[0], false)
	}
	for _, a := range usable {
		if r.moveTo(a, !hasAddress || a != current) == nil && r.isReachedBy(ctx, witnesses) {
			return r.moveTo(a, false)
		}
	}
	wasReached := slices.ContainsFunc(r.view().Members, func(m Member) bool { return m.Node != r.g.cfg.Node && !m.ProvenAt.IsZero() })
	if cause == nil || wasReached { // then a loopback address has not been in the way
		if len(own) > 0 { // the address is not what keeps the peers away
			return r.moveTo(own[0], false)
		}
		cause = fmt.Errorf("the other nodes do not reach this node at %s; point the name at this machine, "+
			"or check that the gossip port is forwarded for UDP and that the gossip keys match", usable[0])
	}
	return errors.Join(cause, r.moveTo(current, !hasAddress))
}

// peerAddresses returns the addresses of the other members and of the seeds, in random order. Those
// of seeds may lead to this node.
func (r *runner) peerAddresses(ctx context.Context) (addrs []netip.AddrPort) {
	for _, e := range r.g.resolveSeeds(ctx, r.g.Seeds()) {
		addrs = append(addrs, e.addrs...)
	}
	for _, m := range r.view().Members {
		if a, err := netip.ParseAddrPort(m.Addr); err == nil && m.Node != r.g.cfg.Node {
			addrs = append(addrs, a)
		}
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	addrs = slices.Compact(addrs)
	rand.Shuffle(len(addrs), func(a, b int) { addrs[a], addrs[b] = addrs[b], addrs[a] })
	return addrs
}

// withoutLoopback drops the loopback addresses, unless all peers are on loopback too. If that
// leaves none, it returns the address from which this node reaches a peer, and cause says what to
// do if that does not work either.
func (r *runner) withoutLoopback(resolved, peers []netip.AddrPort) (addrs []netip.AddrPort, cause error) {
	isLoopback := func(a netip.AddrPort) bool { return a.Addr().IsLoopback() }
	remote := slices.DeleteFunc(slices.Clone(peers), isLoopback)
	if len(remote) == 0 {
		return resolved, nil
	}
	if addrs = slices.DeleteFunc(slices.Clone(resolved), isLoopback); len(addrs) > 0 {
		return addrs, nil
	}
	cause = fmt.Errorf("the name resolves to the loopback address %s, and the other nodes reach no other address of this node; "+
		"remove that line from /etc/hosts, or check --gossip, the firewall and the gossip keys", resolved[0].Addr())
	if !r.bound.Addr().IsUnspecified() {
		return []netip.AddrPort{r.bound}, cause
	}
	slices.SortFunc(remote, netip.AddrPort.Compare) // for the same result each time
	for _, peer := range remote {
		if ip, ok := sourceFor(peer); ok && !slices.Contains(addrs, netip.AddrPortFrom(ip, r.bound.Port())) {
			addrs = append(addrs, netip.AddrPortFrom(ip, r.bound.Port()))
		}
	}
	if len(addrs) == 0 { // the network is down
		return resolved, cause
	}
	return addrs, cause
}

// sourceFor returns the address from which this machine sends packets to peer. It sends none.
func sourceFor(peer netip.AddrPort) (netip.Addr, bool) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(peer))
	if err != nil {
		return netip.Addr{}, false
	}
	defer func() { _ = c.Close() }()
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	return local.Addr(), err == nil
}

// identifyAll groups addresses by who answers at them. Each group keeps their order.
func (r *runner) identifyAll(ctx context.Context, addrs []netip.AddrPort) map[reply][]netip.AddrPort {
	replies := make([]reply, len(addrs))
	var all sync.WaitGroup
	for i, a := range addrs {
		all.Go(func() { replies[i] = r.identify(ctx, a) })
	}
	all.Wait()
	groups := map[reply][]netip.AddrPort{}
	for i, a := range addrs {
		groups[replies[i]] = append(groups[replies[i]], a)
	}
	return groups
}

// identify finds out who accepts connections at a. It sends a call response that is addressed to
// this process, which any other node ignores. A ping would not do, because its answer goes to the
// advertised address.
func (r *runner) identify(ctx context.Context, a netip.AddrPort) reply {
	self := r.g.cfg.Writer
	id, arrived := r.calls.begin(self)
	defer r.calls.end(id)
	m := callMessage{typ: callResponse, from: self, to: self, id: id.id}
	sent := make(chan error, 1)
	r.wg.Go(func() {
		sent <- r.sendReliable(protocol.Entry{Node: r.g.cfg.Node, Writer: self, Addr: a.String()}, m.encode())
	})
	for answer := noReply; ; answer = fromPeer {
		select {
		case err := <-sent:
			if err != nil {
				return noReply
			}
		case <-arrived:
			return fromSelf
		case <-time.After(identifyTimeout):
			return answer
		case <-ctx.Done():
			return noReply
		}
	}
}

// isReachedBy reports whether one of the peers answers a ping. They send the answer to this node's
// advertised address.
func (r *runner) isReachedBy(ctx context.Context, peers []netip.AddrPort) bool {
	answers := make(chan bool, len(peers))
	for _, a := range peers {
		r.wg.Go(func() { answers <- r.responds(ctx, "", a) })
	}
	for range peers {
		if <-answers {
			return true
		}
	}
	return false
}

// sleep waits for d, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
