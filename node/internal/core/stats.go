package core

import (
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// Stats is what a scrape needs. It walks the table in strides: takes hardly wait.
func (n *Node) Stats() Stats {
	v := n.gossip.View()
	a := n.refill.State.Load()
	g := n.gossip.Stats()
	s := Stats{
		Speed:          n.refill.Speeds(),
		FramesReceived: g.FramesReceived, FramesDropped: g.FramesDropped,
		BytesSent: g.BytesOut, BytesReceived: g.BytesIn, Repairs: g.Repairs,
	}
	for i := range v.Members {
		m := &v.Members[i]
		reached := a.Reaches(m.Node)
		switch {
		case m.NonVoter && !reached: // its loss must fire no alert
			delete(s.FramesReceived, m.Node)
			continue
		case a.HasEnded(m.Node): // only its own alert may fire
			delete(s.FramesReceived, m.Node)
			s.Peers = append(s.Peers, PeerStats{Peer: m.Node, Stopped: true})
			s.ExpectedMembers++
			continue
		case m.NonVoter:
		case reached:
			s.AliveMembers++
		default:
			s.UnreachableMembers++
		}
		if m.Node != v.Self {
			s.Peers = append(s.Peers, PeerStats{Peer: m.Node, Lag: reportedLag(m), Skew: m.Skew})
		}
	}
	s.ExpectedMembers += s.AliveMembers + s.UnreachableMembers
	s.Store = n.storeStats()
	l := n.Limiter.Stats()
	s.Limits, s.FramesDropped["impossible"], s.FramesDropped["no_memory"] = l.Limits, l.Impossible, l.NotKept
	return s
}

// shown is what the page shows, as far as no other call says it.
func (n *Node) shown() api.Stats {
	store, l, waiters := n.storeStats(), n.Limiter.Stats(), n.waits.Waiters()
	s := api.Stats{Failover: n.Limiter.Failover(), Stores: []string{}, SnapshotEvery: store.SnapshotEvery.Seconds(), Members: n.hearings(),
		Join: append([]string{}, n.gossip.Seeds()...), Limits: make([]api.LimitStats, len(l.Limits))}
	s.JWTProblems = n.tokens.Problems()
	s.FileError = n.judge.Fault()
	for i := range store.Stores {
		name := store.Stores[i].Name
		if name == "kv" && n.cfg.Persist.Backend == config.BackendLocal {
			name = "disk" // the metrics call it after its place
		}
		s.Stores = append(s.Stores, name)
	}
	for i := range l.Limits {
		l := &l.Limits[i]
		s.Limits[i] = api.LimitStats{Name: l.Name, Refill: l.OfferedRate, Allowed: l.Allowed + l.Overflow + l.Backup + l.Shadow,
			Backup: l.Backup, Shadow: l.Shadow, Refused: l.Rejected, Live: l.Live, Dry: l.Dry, Left: l.CurrentTokens, Reserved: n.Reservations.OfLimit(l.Name),
			Used: l.Used, Locked: l.Locked, Counted: l.Counted, Waiters: waiters[l.Name], Denied: n.Limiter.Denials().Total(l.Name), ChainLive: l.ChainLive, ChainDry: l.ChainDry}
	}
	return s
}

// hearings is which members hear which.
func (n *Node) hearings() []api.Hearing {
	v, a := n.gossip.View(), n.refill.State.Load()
	list := make([]api.Hearing, len(v.Members))
	for i := range v.Members {
		m := &v.Members[i]
		h := api.Hearing{Node: m.Node, Heard: v.At.Sub(m.HeardAt) < n.cfg.Lease}
		if !a.Reach.Has(i) && !m.ProvenAt.IsZero() {
			h.LostMS = milliseconds(time.Since(m.ProvenAt))
		}
		reach, known := n.refill.ReachOf(m.Node, v)
		if h.Heard && known {
			h.Misses = missing(v, &reach)
		}
		list[i] = h
	}
	return list
}

// missing names the members that are not in a set.
func missing(v *gossip.View, reach *refill.Members) []string {
	names := []string{}
	for i := range v.Members {
		if !reach.Has(i) {
			names = append(names, v.Members[i].Node)
		}
	}
	return names
}
