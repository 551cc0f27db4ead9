package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// Machine is a simulated host that runs one node at a time. Each run of a node on it is called a life.
type Machine struct {
	Name, Region, Addr string
	Node               *inside.Node // nil if no node is running, or if it is stopping
	Stubborn           bool         // from its next start on, the node rejects any config with a new limit name

	life      int // the number of runs so far
	writer    string
	dir       string
	transport memberlist.NodeAwareTransport
	stop      context.CancelFunc
	ended     chan struct{} // closed when the node's Run has returned
	zombies   []zombie
	fit       bool // Fit has returned true during this run
	old       int  // how many versions the config of the next start is behind
	missed    bool // the node has crashed, and the others still count it as a member
	paused    bool // its refill was paused at the last sample
}

// zombie is a crashed node that is disconnected but still shutting down, and the data directory
// that it still uses.
type zombie struct {
	ended chan struct{}
	dir   string
}

// useUpNames makes a node apply configs with new limit names until it has no room for another name,
// and then applies the given limits again.
func useUpNames(n *inside.Node, limits []crdt.Definition, version uint64) error {
	for i, full := 0, false; !full; i++ {
		var names []crdt.Definition
		for j := range 64 {
			d := limits[0]
			d.Name = fmt.Sprintf("gone-%d-%d", i, j)
			names = append(names, d)
		}
		full = n.Replace(names, version) != nil
	}
	return n.Replace(limits, version)
}

// Stop tells the node on m to stop, as SIGTERM does, and returns without waiting. The node gets no
// further requests. Ended reports when it has exited.
func (c *Cluster) Stop(m *Machine) {
	if m.Node == nil {
		return
	}
	c.ends(m, false)
	m.Node = nil
	m.stop()
}

// Crash ends the node on m at once, as kill -9 does: it sends nothing more, and the next start
// finds the disk as it is now. Its goroutines end within a few seconds, and meanwhile use a closed
// transport and a directory that nothing else reads.
func (c *Cluster) Crash(m *Machine) error {
	if m.Node == nil {
		return nil
	}
	m.transport.Shutdown()
	dead := zombie{m.ended, m.dir}
	if m.dir != "" {
		dir := c.newDir(m)
		if err := copyFiles(dir, m.dir); err != nil {
			return err
		}
		m.dir = dir
	}
	c.ends(m, true)
	m.Node = nil
	m.stop()
	m.zombies = append(m.zombies, dead)
	m.ended = nil
	return nil
}

// Wipe gives a machine that is not running an empty disk.
func (m *Machine) Wipe() { m.dir = "" }

// bury drops the crashed nodes whose goroutines have ended, and deletes their data directories.
func (m *Machine) bury() {
	m.zombies = slices.DeleteFunc(m.zombies, func(z zombie) bool {
		ended := isClosed(z.ended)
		if ended {
			os.RemoveAll(z.dir)
		}
		return ended
	})
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Buried reports whether the goroutines of all crashed nodes on m have ended.
func (m *Machine) Buried() bool {
	m.bury()
	return len(m.zombies) == 0
}

// Ended reports whether the machine's last node has exited, so that another can start.
func (m *Machine) Ended() bool { return m.ended == nil || isClosed(m.ended) }

// Fit reports whether the simulated load balancer sends traffic to m, which it does once the node
// is running and has synced for the first time. A node that has lost its majority reports that it
// is not ready, but still gets traffic, because that is where bugs would show.
func (m *Machine) Fit() bool {
	if m.Node == nil {
		return false
	}
	if !m.fit {
		state, _ := m.Node.State()
		m.fit = state == api.Ready || state == api.NoMajority
	}
	if m.fit && m.Stubborn {
		state, _ := m.Node.State()
		return state != api.OtherLimits
	}
	return m.fit
}

func (c *Cluster) newDir(m *Machine) string {
	c.dirs++
	return filepath.Join(c.cfg.Dir, fmt.Sprintf("%s-%d", m.Name, c.dirs))
}

// copyFiles copies a data directory as it is, including half-written files. It omits the lock file,
// which belongs to the process.
func copyFiles(to, from string) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	for _, e := range entries { // in order of their names, so the journal is copied before the snapshots that may replace it meanwhile
		if e.IsDir() {
			if err := copyFiles(filepath.Join(to, e.Name()), filepath.Join(from, e.Name())); err != nil {
				return err
			}
		}
		if e.IsDir() || e.Name() == "lock" {
			continue
		}
		b, err := os.ReadFile(filepath.Join(from, e.Name()))
		if errors.Is(err, os.ErrNotExist) {
			continue // renamed meanwhile
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(to, e.Name()), b, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
