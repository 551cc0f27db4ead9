package group

import (
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/stream"
)

// Health is what this node knows about a member's part in the log.
type Health struct {
	Votes    bool   // it is a voter of the log
	LacksLog bool   // there is a leader, but this voter does not get the log from it directly
	Disk     string // "slow", "failing" or ""
	Stream   stream.Fault
}

// Health returns the health of the members, by name. A voter that has a problem polls all other voters, so one that is not heard has none.
func (g *Group) Health() map[string]Health {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[string]Health{}
	hasLeader := g.own.route.isAvailable() && g.own.route.Way != Legacy && g.data.Limiter.HasStrict()
	voters := g.voters()
	for _, m := range g.cfg.Peers.View().Members {
		h := Health{Votes: hasLeader && founding.Lists(voters, m.Node), Stream: g.streams.Fault(m.Writer)}
		if s := g.recentStatus(m.Writer); s != nil {
			h.Disk = s.disk()
			getsLog := s.route.appliesLog() || s.slow && s.Led // a slow voter relays its requests, although it has the log
			h.LacksLog = h.Votes && !getsLog
		}
		all[m.Node] = h
	}
	return all
}

// recentStatus returns the status of this node, or of a peer that was heard recently, and otherwise nil.
func (g *Group) recentStatus(writer uint64) *status {
	if writer == g.cfg.Writer {
		return &g.own
	}
	if p := g.peers[writer]; p != nil && p.isHeard() {
		return p.status
	}
	return nil
}
