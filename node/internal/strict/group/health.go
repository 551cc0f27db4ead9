package group

import (
	"time"

	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/stream"
)

// Health is what this node knows about a member's part in the log.
type Health struct {
	Votes    bool                    // it is a voter of the log
	LacksLog bool                    // there is a leader, but this voter does not get the log from it directly
	Disk     string                  // "slow", "failing" or ""
	Streams  map[string]stream.Fault // its failing streams, by the name of their destination
}

// maxTestedVoters is the size up to which all voters keep streams to each other, although only
// those of the leader are in use. A larger cluster has enough other links when the leader fails,
// and would need too many connections.
const maxTestedVoters = 7

// brokenStream is a peer to which a node's streams keep failing.
type brokenStream struct {
	to    uint64 // its writer ID
	fault stream.Fault
}

// testsStream reports whether to open a stream to a voter, only to find out whether the two could
// do without the leader.
func (g *Group) testsStream(p *peer) bool {
	return len(g.own.Current().Voters) <= maxTestedVoters && time.Since(p.HeardAt) < silence && !g.streams.Connected(p.Writer)
}

func (g *Group) brokenStreams() (broken []brokenStream) {
	for _, m := range g.cfg.Peers.View().Members {
		if fault := g.streams.Fault(m.Writer); fault != stream.NoFault {
			broken = append(broken, brokenStream{m.Writer, fault})
		}
	}
	return broken
}

// Health returns the health of the members, by name. A voter that has a problem polls all other
// voters, so one that is not heard has none.
func (g *Group) Health() map[string]Health {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[string]Health{}
	hasLeader := g.own.route.isAvailable() && g.data.Limiter.HasStrict()
	voters := g.voters()
	for _, m := range g.cfg.Peers.View().Members {
		h := Health{Votes: hasLeader && founding.Lists(voters, m.Node)}
		if s := g.recentStatus(m.Writer); s != nil {
			h.Disk = s.disk()
			getsLog := s.route.appliesLog() || s.slow && s.Led // a slow voter relays its requests, although it has the log
			h.LacksLog = h.Votes && !getsLog
			h.Streams = g.byName(s.broken)
		}
		all[m.Node] = h
	}
	return all
}

func (g *Group) byName(broken []brokenStream) map[string]stream.Fault {
	faults := map[string]stream.Fault{}
	for _, b := range broken {
		if to, ok := g.member(b.to); ok {
			faults[to.Node] = b.fault
		}
	}
	return faults
}

// recentStatus returns the status of this node, or of a peer that was heard recently, and otherwise
// nil.
func (g *Group) recentStatus(writer uint64) *status {
	if writer == g.cfg.Writer {
		return &g.own
	}
	if p := g.peers[writer]; p != nil && p.isHeard() {
		return p.status
	}
	return nil
}
