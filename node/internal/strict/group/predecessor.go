package group

import (
	"context"
	"os"

	"github.com/openclaw/edge/node/internal/strict/founding"
)

// predecessor stands in for package legacy.
type predecessor struct {
	void bool // an older release has run on the data directory since the log was written

	file        string
	established bool
}

// advice is what the election of older releases means for this node now.
type advice struct {
	Route   Route    // to an older coordinator, if its way is Legacy
	Term    uint64   // the highest of that election
	Hold    bool     // no log may be founded yet
	Why     string   // what an operator has to do about that, if anything
	Await   []uint64 // hashes of the names of the voters that must take part in the first founding
	Excused bool     // a majority suffices for it
	Failure error    // of the disk
}

// Open reads the file term. ranBefore says that the data directory has a member list. Call it once, before Run and before gossip starts.
func (g *Group) Open(termFile string, ranBefore bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if termFile != "" {
		g.predecessor.file = termFile + ".established"
		_, err := os.Stat(g.predecessor.file)
		g.establishment.established = ranBefore && err == nil
	}
}

// consultPredecessor updates the advice. Each tick calls it under the lock.
func (g *Group) consultPredecessor(context.Context) {
	if p := &g.predecessor; p.file != "" && g.establishment.established && !p.established {
		p.established = os.WriteFile(p.file, nil, 0o600) == nil
	}
}

// wouldFound reports whether only advice.Hold keeps this node from proposing a log.
func (g *Group) wouldFound() bool {
	return g.active && g.own.Fit && g.view.Next().Action == founding.Propose
}
