package gossip

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
)

// This file finds out why a node that is running stays out of reach.

const (
	joinEvidenceLasts    = seedsEvery + 15*time.Second // until the next join of a seed has ended
	refusalEvidenceLasts = 6 * time.Second             // a node that cannot join tries more often than this
	maxEvidence          = 256                         // addresses; anybody can cause a refusal
	pingTries            = 3
)

// Obstacle is what a node has observed at one address. It may be harmless, as at a spare address in
// the join list. It is for use within this module.
type Obstacle struct {
	Cause string // such as "other_key"; a later release may change the set of causes
	Addr  string // IP address and port; only the IP address of a node that has contacted this one; "" if Name does not resolve
	Name  string // the entry of the join list that has this address, if any
	Node  string // the node at this address, if known

	Advertised string // with "peer_address" and "own_address": the address that does not work
}

// The causes of an Obstacle. Package findings has the words for each. It matches the values, so
// that these names need not be public.
const (
	causeSilent       = "silent"        // nothing responds at an address in the join list
	causeUnresolved   = "unresolved"    // a name in the join list has no address
	causeOtherKey     = "other_key"     // a node with this cluster's name has another gossip key
	causeOtherCluster = "other_cluster" // a node of another cluster, or another program
	causeNoUDP        = "no_udp"        // TCP works, but a ping gets no response
	causeNoTCP        = "no_tcp"        // a ping gets a response, but TCP does not work
	causePeerAddress  = "peer_address"  // the node responds, but not at the address that it advertises
	causeOwnAddress   = "own_address"   // like no_udp, while this node advertises a private address outside the network of the other one
)

// evidence is the latest observation for each address.
type evidence struct {
	examining sync.Map // set of the addresses that examine is busy with

	mu     sync.Mutex // guards byAddr
	byAddr map[string]observation
}

type observation struct {
	Obstacle
	at    time.Time
	lasts time.Duration
	view  *View // at the time of a refusal; nil for other observations
}

func (e *evidence) note(o observation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byAddr == nil {
		e.byAddr = map[string]observation{}
	}
	key := cmp.Or(o.Addr, o.Name)
	delete(e.byAddr, key)
	if o.Cause != "" && len(e.byAddr) < maxEvidence {
		e.byAddr[key] = o
	}
}

// current returns the observations that have not expired, by address, and forgets the others.
func (e *evidence) current() map[string]observation {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.byAddr, func(_ string, o observation) bool { return time.Since(o.at) > o.lasts })
	return maps.Clone(e.byAddr)
}

// noteRefusal records that memberlist has refused a packet or stream from an address. One without a
// cluster name, as from a port scan, is ignored.
func (r *runner) noteRefusal(why protocol.Drop, line, from string) {
	source, err := netip.ParseAddrPort(from)
	if err != nil {
		return
	}
	o := observation{Obstacle: Obstacle{Addr: source.Addr().Unmap().String()}, at: time.Now(), lasts: refusalEvidenceLasts, view: r.g.View()}
	switch {
	case why == dropKey: // memberlist checks the cluster name first
		o.Cause = causeOtherKey
	case strings.Contains(line, "unacceptable label") && !strings.Contains(line, `label ""`):
		o.Cause = causeOtherCluster
	default:
		return
	}
	r.evidence.note(o)
}

// noteLookup records whether an entry of the join list resolves.
func (e *evidence) noteLookup(name string, err error) {
	o := observation{Obstacle: Obstacle{Name: name}, at: time.Now(), lasts: refusalEvidenceLasts}
	if err != nil {
		o.Cause = causeUnresolved
	}
	if _, notIP := netip.ParseAddrPort(name); notIP != nil {
		e.note(o)
	}
}

// examine records what is in the way at a, where a join has just ended with joinErr.
func (r *runner) examine(ctx context.Context, name string, a netip.AddrPort, joinErr error) {
	o := observation{Obstacle: Obstacle{Addr: a.String(), Name: name}, at: time.Now(), lasts: joinEvidenceLasts}
	if _, busy := r.evidence.examining.LoadOrStore(a, true); busy {
		return
	}
	defer r.evidence.examining.Delete(a)
	switch {
	case r.hasReached(o.at, func(m Member) bool { return m.Addr == o.Addr }):
	case joinErr != nil:
		o.Cause = r.causeOfFailure(ctx, a, joinErr)
	case r.pingOften(ctx, "", a):
		if o.Node, o.Advertised = r.misplacedAt(ctx, a); o.Node != "" {
			o.Cause = causePeerAddress
		}
	case r.isPrivateTo(a):
		o.Cause, o.Advertised = causeOwnAddress, r.addr()
	default:
		o.Cause = causeNoUDP
	}
	if ctx.Err() == nil {
		r.evidence.note(o)
	}
}

// causeOfFailure classifies the error of a join by its text, because memberlist does not wrap it.
func (r *runner) causeOfFailure(ctx context.Context, a netip.AddrPort, joinErr error) string {
	says := func(text string) bool { return strings.Contains(joinErr.Error(), text) }
	for _, refusal := range refusals {
		if refusal.why == dropKey && says(refusal.text) {
			return causeOtherKey
		}
	}
	switch {
	case r.ping(ctx, "", a):
		return causeNoTCP
	case slices.ContainsFunc([]string{"EOF", "connection reset", "broken pipe", protocol.ErrGarbage.Error()}, says):
		return causeOtherCluster
	}
	return causeSilent
}

func (r *runner) pingOften(ctx context.Context, name string, a netip.AddrPort) bool {
	for range pingTries {
		if r.ping(ctx, name, a) {
			return true
		}
	}
	return false
}

// misplacedAt returns the node that responds at a, and the address that it advertises, if it does
// not respond there.
func (r *runner) misplacedAt(ctx context.Context, a netip.AddrPort) (node, advertised string) {
	nodes := r.liveNodes()
	for _, m := range r.g.View().Members {
		nodes[memberName(m.Node, m.Writer)] = m.Addr
	}
	if slices.Contains(slices.Collect(maps.Values(nodes)), a.String()) {
		return "", ""
	}
	maps.DeleteFunc(nodes, func(name, _ string) bool {
		return nodeName(name) == r.g.cfg.Node || r.hasReached(time.Now(), func(m Member) bool { return m.Node == nodeName(name) })
	})
	for _, name := range slices.Collect(maps.Keys(nodes))[:min(len(nodes), maxWitnesses)] {
		own, err := netip.ParseAddrPort(nodes[name])
		if err == nil && r.ping(ctx, name, a) && !r.pingOften(ctx, name, own) {
			return nodeName(name), nodes[name]
		}
	}
	return "", ""
}

// isPrivateTo reports whether this node advertises a private address that peer is unlikely to
// reach: the peer has a public address, or this machine reaches it through another network.
func (r *runner) isPrivateTo(peer netip.AddrPort) bool {
	own, err := netip.ParseAddrPort(r.addr())
	if err != nil || !own.Addr().IsPrivate() {
		return false
	}
	if peer.Addr().IsGlobalUnicast() && !peer.Addr().IsPrivate() {
		return true
	}
	toSelf, _ := sourceFor(own) // another address if own is forwarded to this machine
	toPeer, ok := sourceFor(peer)
	return ok && toSelf == own.Addr() && toPeer != own.Addr()
}

// heardOnly returns the addresses of the members whose frames arrive, but that acknowledge none.
// Only a join shows what is in the way there.
func (r *runner) heardOnly() (addrs []string) {
	v := r.g.View()
	for _, m := range v.Members {
		if v.At.Sub(m.HeardAt) <= r.g.cfg.Lease && v.At.Sub(m.ProvenAt) > r.g.cfg.Lease {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}

// hasReached reports whether a member that matches has responded since a lease before t.
func (r *runner) hasReached(t time.Time, matches func(Member) bool) bool {
	return slices.ContainsFunc(r.g.View().Members, func(m Member) bool { return matches(m) && t.Sub(m.ProvenAt) < r.g.cfg.Lease })
}

// Obstacles returns what is in the way at the addresses where this node reaches no member, sorted
// by address. It is for use within this module.
func (g *Gossip) Obstacles() (found []Obstacle) {
	if g.Addr() == "" {
		return nil
	}
	r := g.runner.Load()
	observed := r.evidence.current()
	all := slices.Collect(maps.Values(observed))
	names := map[string]string{}
	r.search.mu.Lock()
	seeds := r.search.seeds
	r.search.mu.Unlock()
	for _, e := range seeds {
		if _, ok := observed[e.name]; !ok && len(e.addrs) == 0 {
			all = append(all, observation{Obstacle: Obstacle{Cause: causeUnresolved, Name: e.name}})
		}
		for _, a := range e.addrs {
			names[a.String()] = e.name
		}
	}
	for _, a := range r.unanswered(seeds) {
		if _, ok := observed[a.String()]; !ok {
			all = append(all, observation{Obstacle: Obstacle{Cause: causeSilent, Addr: a.String()}, at: time.Now()})
		}
	}

	for _, o := range all {
		if !slices.Contains(g.Seeds(), o.Name) {
			o.Name = names[o.Addr]
		}
		if r.applies(&o) {
			found = append(found, o.Obstacle)
		}
	}
	slices.SortFunc(found, func(a, b Obstacle) int {
		return cmp.Or(cmp.Compare(a.Addr, b.Addr), cmp.Compare(a.Name, b.Name))
	})
	return found
}

// applies reports whether an observation still matters, and fills in the member that it is about.
func (r *runner) applies(o *observation) bool {
	isRefusal := o.view != nil
	isAbout := func(m Member) bool { return m.Node == o.Node || m.Addr == o.Addr }
	if r.hasReached(o.at, isAbout) || isRefusal && r.isRepaired(o) {
		return false
	}
	for _, m := range r.g.View().Members {
		isSource := isRefusal && hostOf(m.Addr) == o.Addr && time.Since(m.ProvenAt) >= r.g.cfg.Lease
		if isAbout(m) || isSource {
			o.Node = m.Node
		}
	}
	switch o.Cause {
	case causeSilent, causeUnresolved:
		return o.Name != "" && o.Node == ""
	case causeOtherCluster: // a proxy in front of a member that is down closes connections too
		return isRefusal || o.Name != "" && o.Node == ""
	}
	return isRefusal || o.Name != "" || o.Node != ""
}

// isRepaired reports whether a member on the machine that was refused has begun to respond since.
// One that responded before is only a neighbor of the refused node.
func (r *runner) isRepaired(refusal *observation) bool {
	return r.hasReached(refusal.at, func(m Member) bool {
		wasReached := slices.ContainsFunc(refusal.view.Members, func(old Member) bool {
			return old.Node == m.Node && refusal.view.At.Sub(old.ProvenAt) < r.g.cfg.Lease
		})
		return hostOf(m.Addr) == refusal.Addr && m.Node != r.g.cfg.Node && !wasReached
	})
}

// hostOf returns the IP address in addr, which need not have a port.
func hostOf(addr string) string {
	if a, err := netip.ParseAddrPort(addr); err == nil {
		return a.Addr().String()
	}
	return addr
}
