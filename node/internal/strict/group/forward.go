package group

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

const forwardTimeout = 5 * time.Second

var errNotForwarded = errors.New("strict: only the calls of a copy are forwarded")

// CallForCopy calls a peer for a copy of its state. If Raft's messages to that peer go through a
// third node, so does the call. That lets a replica with a broken link to the leader catch up.
func (g *Group) CallForCopy(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
	writer, hasDetour := g.detours.find(to.Writer)
	relay, isMember := g.member(writer)
	if !hasDetour || !isMember {
		return g.cfg.Peers.Call(ctx, to, method, request)
	}
	return g.cfg.Peers.Call(ctx, relay, peerapi.MethodForwardCopy, append(codec.Writer{}.Uint(to.Writer, uint64(method)), request...))
}

// answerForward passes one call of a state copy on to a third node. The request holds the target's
// writer and the method, followed by the request of the forwarded call.
func (g *Group) answerForward(request []byte) ([]byte, error) {
	r := codec.NewReader(request)
	to, isMember := g.member(r.Uint())
	method := gossip.Method(r.UpTo(math.MaxUint8))
	switch {
	case r.Err() != nil || g.data.Copier.Handlers()[method] == nil:
		return nil, errNotForwarded
	case !isMember:
		return nil, errNoMember
	}
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	return g.cfg.Peers.Call(ctx, to, method, r.Rest())
}
