package gossip

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/persist/datafile"
)

// versionsFile is appended to the name of the roster file.
const versionsFile = ".versions"

// methodVersion asks a peer which version a third member has announced. The request is that
// member's name. The response is empty if the peer does not know, and otherwise:
//
//	┌────────────┬─────────────┐
//	│ writer (8) │ version (2) │
//	└────────────┴─────────────┘
const methodVersion Method = 0

// announcement is the gossip Version that one process of a node has announced. Writer identifies
// that process, or run.
type announcement struct {
	Writer  uint64 `json:"writer,string"`
	Version int    `json:"version"`
}

// versions remembers the version that each other node last announced. memberlist keeps that only
// while the node is alive.
type versions struct {
	mu      sync.Mutex              // guards the rest
	byNode  map[string]announcement // by node name, for the nodes in the roster
	unsaved bool
}

func (vs *versions) get(node string) (announcement, bool) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	a, ok := vs.byNode[node]
	return a, ok
}

// learn records the announcement a for the member m. It keeps an announcement from an earlier run
// of m until one from the current run is known.
func (vs *versions) learn(m Member, a announcement) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if old, known := vs.byNode[m.Node]; !known || old.Writer != m.Writer && a.Writer == m.Writer {
		vs.byNode[m.Node], vs.unsaved = a, true
	}
}

// answer is the Handler of methodVersion.
func (vs *versions) answer(node []byte) ([]byte, error) {
	a, ok := vs.get(string(node))
	if !ok {
		return nil, nil
	}
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, a.Writer), uint16(a.Version)), nil
}

// load reads the file, if there is one.
func (vs *versions) load(file string) error {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved map[string]announcement
	if err == nil {
		err = json.Unmarshal(b, &saved)
	}
	if err != nil {
		return fmt.Errorf("gossip: %s: %w", file, err)
	}
	vs.mu.Lock()
	defer vs.mu.Unlock()
	maps.Copy(vs.byNode, saved)
	return nil
}

// save writes the file if a version was learned since the last save, after dropping the nodes that
// are no longer in the roster. If file is "", nothing is written.
func (vs *versions) save(file string, roster []Member) error {
	vs.mu.Lock()
	if !vs.unsaved {
		vs.mu.Unlock()
		return nil
	}
	vs.unsaved = false
	maps.DeleteFunc(vs.byNode, func(node string, _ announcement) bool {
		return !slices.ContainsFunc(roster, func(m Member) bool { return m.Node == node })
	})
	b, err := json.Marshal(vs.byNode)
	vs.mu.Unlock()
	if err != nil || file == "" {
		return err
	}
	if err = datafile.WriteSynced(file, append(b, '\n'), 0o600); err != nil {
		vs.mu.Lock()
		vs.unsaved = true
		vs.mu.Unlock()
	}
	return err
}

func (vs *versions) isUnsaved() bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.unsaved
}

// versionOf implements protocol.Config.Announced.
func (r *runner) versionOf(node string, writer uint64) (version int, known bool) {
	if a, ok := r.versions.get(node); ok && a.Writer == writer {
		return a.Version, true
	}
	n, known := r.liveNode(node, writer)
	return n.version, known
}

// VersionKnown reports whether m.Version was announced by the member's current run. Otherwise
// m.Version is 0 or comes from an earlier run, and does not prove that the member is older: a node
// often appears in the roster before its announcement arrives.
func (g *Gossip) VersionKnown(m Member) bool {
	r := g.runner.Load()
	if r == nil {
		return false
	}
	version, known := r.versionOf(m.Node, m.Writer)
	return known && version == m.Version
}

// publish makes the protocol's view the current one. A member whose present run has not announced a
// version shows that of its last run.
func (r *runner) publish(n *protocol.Node) {
	v := n.View()
	v.Rejoins += r.earlierRejoins
	for _, members := range [][]Member{v.Members, v.Known} {
		for i := range members {
			if m := &members[i]; m.Node != v.Self {
				m.Version = r.lastVersion(*m)
			}
		}
	}
	if why := r.notJoining.Load(); why != nil {
		v.PhaseNote, v.IsHeldBack = *why, true
	}
	r.noteOutdated(v)
	if r.missesSeeds(v) {
		v.Load.Source = protocol.Unreachable
	}
	r.g.view.Store(v)
}

func (r *runner) lastVersion(m Member) int {
	a, _ := r.versions.get(m.Node)
	if a.Writer != m.Writer && m.State == Joined {
		if live, ok := r.liveNode(m.Node, m.Writer); ok {
			a = announcement{m.Writer, live.version}
			r.versions.learn(m, a)
		}
	}
	return a.Version
}

// keepVersions triggers the saving of newly learned versions, asks peers for the versions that this
// node is missing, and announces changed metadata. It runs until ctx ends.
func (r *runner) keepVersions(ctx context.Context) {
	cfg := &r.g.cfg
	tick := time.NewTicker(cfg.RoundWAN)
	defer tick.Stop()
	var pause time.Duration // backs off while no peer knows a version; that of a dead member may never be known
	for nextAsk := time.Now(); ctx.Err() == nil; {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		r.announceMetadata()
		if r.versions.isUnsaved() {
			r.wakeSaver()
		}
		switch {
		case ctx.Err() != nil || time.Now().Before(nextAsk):
		case r.askVersions(ctx):
			nextAsk, pause = time.Now().Add(pause), min(2*pause+cfg.RoundWAN, cfg.Lease)
		default:
			pause = 0
		}
	}
}

// askVersions asks a random peer about each member whose version is unknown. It reports whether the
// peer also lacked any of them.
func (r *runner) askVersions(ctx context.Context) (inVain bool) {
	v := r.g.View()
	var unknown, peers []Member
	for _, m := range v.Members {
		switch a, _ := r.versions.get(m.Node); {
		case m.Node == v.Self:
		case a.Writer != m.Writer:
			unknown = append(unknown, m)
		case v.At.Sub(m.ProvenAt) < r.g.cfg.Lease:
			peers = append(peers, m)
		}
	}
	if len(unknown) == 0 || len(peers) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	peer := peers[rand.IntN(len(peers))]
	for _, m := range unknown {
		b, err := r.g.Call(ctx, peer, methodVersion, []byte(m.Node))
		if err != nil {
			break
		}
		var a announcement
		if len(b) >= 10 {
			a = announcement{binary.BigEndian.Uint64(b), int(binary.BigEndian.Uint16(b[8:]))}
			r.versions.learn(m, a)
		}
		inVain = inVain || a.Writer != m.Writer
	}
	return inVain
}

func (c *Config) versionsFile() string {
	if c.RosterFile == "" {
		return ""
	}
	return c.RosterFile + versionsFile
}
