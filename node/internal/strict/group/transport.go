package group

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/strict/codec"
)

// The first byte of a message on a stream identifies its recipient.
const (
	forReplica byte = iota
	forMachine
	toForward // to be forwarded to the replica of the node whose writer ID follows
	forwarded // forwarded from the replica of the node whose writer ID follows
)

// detours route Raft's messages through a third node if the link between a follower and the leader
// is broken. Without them, the follower would fall behind, and if the leader then failed, nothing
// could be committed until the follower had caught up.
type detours struct {
	mu     sync.Mutex
	via    map[uint64]detour // by the writer ID of the destination
	silent []uint64          // the writer IDs of the peers that get Raft's messages only through a relay; see updateSilent
}

type detour struct {
	relay uint64
	until time.Time
}

func (d *detours) renew(to, relay uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(d.via, func(_ uint64, old detour) bool { return now.After(old.until) })
	d.via[to] = detour{relay, now.Add(3 * statusEvery)}
}

func (d *detours) find(to uint64) (relay uint64, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.via[to]
	return found.relay, ok && time.Now().Before(found.until)
}

// updateDetour routes Raft's messages through this node's relay while the leader does not respond
// directly. The leader replies through the same relay.
func (g *Group) updateDetour() {
	route := g.own.route
	leader := g.peers[route.Leader]
	if route.Way == Relayed && leader != nil && leader.isSilent() {
		g.detours.renew(route.Leader, route.To)
	}
}

// updateSilent withholds Raft's messages from the peers that do not respond to calls, so that a
// link without UDP is as broken for Raft as it is for routes and gossip. Otherwise a leader that
// has only TCP would keep its followers, although no request, record or limit reaches it.
func (g *Group) updateSilent() {
	d := &g.detours
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silent = d.silent[:0]
	for writer, p := range g.peers {
		if p.calls > 0 && p.isSilent() { // a peer that is no longer called may have recovered
			d.silent = append(d.silent, writer)
		}
	}
}

func (d *detours) isSilent(to uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.silent, to)
}

// Send sends a message to the Machine of a peer, on the stream of the log. It does not block.
func (g *Group) Send(to uint64, msg []byte) {
	g.streams.Send(to, slices.Concat([]byte{forMachine}, msg))
}

func (g *Group) sendToReplica(node string, msg []byte) {
	m, ok := g.memberNamed(node)
	if !ok || m.NonVoter {
		return
	}
	if relay, ok := g.detours.find(m.Writer); ok {
		g.streams.Send(relay, append(codec.Writer{toForward}.Uint(m.Writer), msg...))
		return
	}
	if !g.detours.isSilent(m.Writer) {
		g.streams.Send(m.Writer, slices.Concat([]byte{forReplica}, msg))
	}
}

func (g *Group) receive(from uint64, msg []byte) {
	if len(msg) == 0 {
		return
	}
	r := codec.NewReader(msg[1:])
	switch msg[0] {
	case forMachine:
		g.machine.Receive(from, r.Rest())
	case forReplica:
		g.deliver(r.Rest())
	case toForward:
		if to, ok := g.member(r.Uint()); ok {
			g.streams.Send(to.Writer, append(codec.Writer{forwarded}.Uint(from), r.Rest()...))
		}
	case forwarded:
		sender, ok := g.member(r.Uint())
		if ok && g.route.Load().Way == Local {
			g.detours.renew(sender.Writer, from)
		}
		g.deliver(r.Rest())
	}
}

func (g *Group) deliver(msg []byte) {
	if r := g.replica.Load(); r != nil {
		r.Receive(msg)
	}
}
