package gossip

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip/protocol"
)

// Inject hands b to g as if memberlist had brought it.
func (g *Gossip) Inject(b []byte) { g.runner.Load().NotifyMsg(b) }

// Hold runs f while the protocol waits.
func (g *Gossip) Hold(f func()) {
	g.runner.Load().step(func(*protocol.Node, time.Time) { f() })
}

// Alive is how many nodes memberlist considers alive, this one included.
func (g *Gossip) Alive() int { return len(g.runner.Load().liveNodes()) }

// Announce makes g believe that a live member has announced another version.
func (g *Gossip) Announce(m Member, version int) {
	r := g.runner.Load()
	r.versions.mu.Lock()
	defer r.versions.mu.Unlock()
	r.versions.byNode[m.Node] = announcement{m.Writer, version}
	r.versions.unsaved = true
}

// Unlearn makes g forget what a member has announced, as if only the roster had told of it.
func (g *Gossip) Unlearn(m Member) {
	r := g.runner.Load()
	r.NotifyLeave(&memberlist.Node{Name: memberName(m.Node, m.Writer)})
	r.versions.mu.Lock()
	defer r.versions.mu.Unlock()
	delete(r.versions.byNode, m.Node)
}

// ResolveWith replaces DNS for the advertised name. Call it before Run.
func (g *Gossip) ResolveWith(lookup func(context.Context, string, string) ([]netip.Addr, error)) {
	g.names.Resolve = lookup
}

// TakeForOld makes g read a version from the announcements of the runs whose writer ID ends in the
// hex digit 1. Call it before Run.
func (g *Gossip) TakeForOld(version int) {
	g.versionOf = func(n *memberlist.Node) int {
		if strings.HasSuffix(n.Name, "1") {
			return version
		}
		return announcedVersion(n)
	}
}

// LiveAddr is the address at which memberlist considers a member alive, or "".
func (g *Gossip) LiveAddr(m Member) string {
	n, _ := g.runner.Load().liveNode(m.Node, m.Writer)
	return n.addr
}
