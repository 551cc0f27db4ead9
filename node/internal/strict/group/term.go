package group

import (
	"context"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/termfile"
)

// Open reads the file `term` from the path termFile. ranBefore is true if the data directory has a
// member list. Call Open once, before Run and before gossip starts.
func (g *Group) Open(termFile string, ranBefore bool) {
	established := g.termFile.Open(termFile, ranBefore)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.establishment.established = established
}

// IsLogVoid reports whether a release without a log has run on the data directory since the stored
// log was written. Such a log is discarded unused.
func (g *Group) IsLogVoid() bool { return g.termFile.IsLogVoid() }

// discardVoidLog discards the stored log if it is void. It must be called before every write to the
// store.
func (g *Group) discardVoidLog(ctx context.Context) error {
	if !g.IsLogVoid() {
		return nil
	}
	if err := g.data.Store.Discard(ctx); err != nil {
		return err
	}
	return g.termFile.Stamp()
}

// updateTermFile records this node's state as of the last tick.
func (g *Group) updateTermFile() {
	if !g.establishment.checked {
		return
	}
	route := g.own.route
	s := termfile.State{
		Term: max(g.own.Term, route.Term.Number), Led: route.isAvailable(), HasLog: g.saved.Log.Exists(),
		Strict: g.data.Limiter.HasStrict(), Established: g.establishment.established, Leaving: g.leaving,
	}
	for _, v := range g.voters() {
		s.Voters = append(s.Voters, v.Name)
	}
	g.termFile.Record(s)
}

// formerVoters returns the value of founding.Status.Former.
func (g *Group) formerVoters() (nodes []string) {
	if !g.termFile.HasFormerVoters() { // spares each tick a walk over all members
		return nil
	}
	for _, m := range g.cfg.Peers.View().Known {
		isForgotten := m.State == gossip.Forgotten || m.State == gossip.Left && m.NonVoter // a forgotten non-voter is listed as left
		if !isForgotten && g.termFile.IsFormerVoter(m.Node) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
