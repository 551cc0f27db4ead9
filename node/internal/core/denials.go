package core

import (
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

func (n *Node) newDenials() *denials.Service {
	s := denials.New(denials.Config{
		Node: n.cfg.Node, Table: n.Limiter.Denials(), Limits: n.Limiter.InForce, Members: n.members, Call: n.gossip.Call, Log: n.log,
		Now: n.Limiter.Now, Reaches: func(node string) bool { return n.refill.State.Load().Reaches(node) },
	})
	s.SetLogging(n.cfg.LogDenials)
	return s
}
