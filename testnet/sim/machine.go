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
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
)

// Machine is where one node runs. Each of its runs is a life.
type Machine struct {
	Name, Region, Addr string
	Node               *node.Node // nil while nobody runs or is to be asked
	Stubborn           bool       // from its next start on it applies no file with a new name of a limit

	life      int // runs so far
	writer    string
	dir       string
	transport memberlist.NodeAwareTransport
	stop      context.CancelFunc
	ended     chan struct{} // closed when the node's Run has returned
	zombies   []zombie
	fit       bool // was fit for traffic once in this life
	old       int  // versions by which the file of its next start is behind
	missed    bool // it has crashed, and the others wait for it
	paused    bool // its refill was, at the last sample
}

// zombie is a node that has crashed, cut off and winding up, with the disk that it still has.
type zombie struct {
	ended chan struct{}
	dir   string
}

// useUpNames lets a node apply files with so many names of limits that it has room for no other, then its own again.
func useUpNames(n *node.Node, limits []crdt.Definition, version uint64) error {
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

// Stop tells the node of m to stop, as SIGTERM does. It is asked nothing any more;
// Ended tells when it is gone.
func (c *Cluster) Stop(m *Machine) {
	if m.Node == nil {
		return
	}
	c.ends(m, false)
	m.Node = nil
	m.stop()
}

// Crash ends the node of m at once, as kill -9 does: nobody hears from it any more,
// and the next start finds the disk as it is now. (Its goroutines wind up within some
// seconds, on a closed transport and a directory that nobody reads.)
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

// bury forgets those crashed nodes that have wound up, and their disks.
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

// Buried tells whether nothing is left of crashed nodes.
func (m *Machine) Buried() bool {
	m.bury()
	return len(m.zombies) == 0
}

// Ended tells whether the machine is free for a start.
func (m *Machine) Ended() bool { return m.ended == nil || isClosed(m.ended) }

// Fit tells whether a load balancer would send traffic to m: it runs and has had its first
// sync. A node that has lost its majority says that it is not fit; it is asked all the same,
// for that is where mistakes would show.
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

// copyFiles copies a data directory as it is found, half-written files included. The lock
// stays behind: it belongs to the process.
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
	for _, e := range entries { // by name, so the journal comes before the snapshots that replace it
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
