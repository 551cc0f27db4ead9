package core

import (
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/waiting"

	"context"
)

func (n *Node) newWaits() *waiting.Service {
	return waiting.New(waiting.Config{
		Writer: uint64(n.writer), Decisions: &n.decisions, Refill: n.refill, View: n.gossip.View,
		Call: func(ctx context.Context, to gossip.Member, request []byte) ([]byte, error) {
			return n.gossip.Call(ctx, to, peerapi.MethodWait, request)
		},
	})
}
