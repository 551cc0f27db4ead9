package core

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A node in a cluster can take long to start, and its program sends traffic elsewhere until it is
// ready. An isolated node has only its own data to load, and no other node can serve its callers.
// So its Go calls wait for the start: see startup.Gate.

// isolated reports whether the node has no gossip port, so that no other node can find it.
func (n *Node) isolated() bool { return n.cfg.Gossip == "" && n.cfg.Transport == nil }

// decisionsAwaitStart reports whether decisions have to wait for the start. They need not if the
// node has only token buckets and nothing to load, which keeps a program that never calls Run free
// of delays.
func (n *Node) decisionsAwaitStart() bool {
	c := &n.cfg
	hasRemoteStore := c.Persist.RedisURL != "" || c.Persist.Backend == config.BackendCloudflare
	hasStore := c.DataDir != "" || c.Stores != nil || hasRemoteStore
	needsRun := func(l *limiter.Limit) bool {
		hasWindow := l.Window != crdt.NoWindow || l.Steps() || l.Sliding > 0
		return hasWindow || l.InFlight || l.Strict
	}
	return n.isolated() && (hasStore || slices.ContainsFunc(n.InForce().All, needsRun))
}
