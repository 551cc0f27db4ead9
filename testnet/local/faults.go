package local

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/sim"
)

// note notes what the figures depend on.
func (t *Testnet) note(kind judge.Kind, node string) {
	t.Observed.Happened(judge.Event{At: t.Now(), Kind: kind, Node: node})
}

// running finds a node that runs.
func (t *Testnet) running(name string) (*sim.Machine, error) {
	m, err := t.machine(name)
	if err == nil && m.Node == nil {
		err = fmt.Errorf("local: %s does not run: start it first", name)
	}
	return m, err
}

// Start starts a node again, on the disk that its last run left.
func (t *Testnet) Start(name string) error {
	m, err := t.machine(name)
	switch {
	case err != nil:
		return err
	case m.Node != nil:
		return fmt.Errorf("local: %s is running already", name)
	case !m.Ended():
		return fmt.Errorf("local: %s is still stopping: start it a little later", name)
	}
	delete(t.stopped, name)
	if err := t.Cluster.Start(m); err != nil {
		t.failures[name] = err.Error()
		return err
	}
	delete(t.failures, name)
	t.note(judge.Start, name)
	return nil
}

// Stop stops a node as SIGTERM does, and returns at once.
func (t *Testnet) Stop(name string) error {
	m, err := t.running(name)
	if err != nil {
		return err
	}
	t.Cluster.Stop(m)
	t.stopped[name] = true
	return nil
}

// Crash ends a node as kill -9 does.
func (t *Testnet) Crash(name string) error {
	m, err := t.running(name)
	if err != nil {
		return err
	}
	if t.stores != nil {
		t.stores.tear(name)
	}
	return t.Cluster.Crash(m)
}

// Pause stops a node's refill daemon, or lets it go on.
func (t *Testnet) Pause(name string, paused bool) error {
	m, err := t.running(name)
	if err != nil {
		return err
	}
	m.Node.SetRefillPaused(paused)
	kind := judge.Pause
	if !paused {
		kind = judge.Resume
	}
	t.note(kind, name)
	return nil
}

// Skew sets a node's wall clock against the others', from its next start on.
func (t *Testnet) Skew(name string, ahead time.Duration) error {
	if _, err := t.machine(name); err != nil {
		return err
	}
	t.skew[name] = ahead
	return nil
}

// between does something to the links of two groups, and notes it.
func (t *Testnet) between(from, to []string, kind judge.Kind, do func(from, to []*sim.Machine)) error {
	as, err := t.Nodes(from)
	if err != nil {
		return err
	}
	bs, err := t.Nodes(to)
	if err != nil {
		return err
	}
	do(as, bs)
	t.note(kind, "")
	t.Agree() // after a heal: what had been taken by now
	return nil
}

// Cut severs all links from each to each, in this direction.
func (t *Testnet) Cut(from, to []string) error { return t.between(from, to, judge.Cut, t.CutOneWay) }

// Heal undoes all that was done to the links between two groups, in both directions.
func (t *Testnet) Heal(from, to []string) error {
	return t.between(from, to, judge.Heal, func(as, bs []*sim.Machine) {
		t.Cluster.Heal(as, bs)
		t.usual(as, bs)
		t.usual(bs, as)
	})
}

// Link changes all links from each to each, in this direction. One that is cut stays cut.
func (t *Testnet) Link(from, to []string, link memnet.Link) error {
	return t.between(from, to, judge.Link, func(as, bs []*sim.Machine) { t.Links(as, bs, link) })
}

// usual makes links what they are when nothing is done to them.
func (t *Testnet) usual(from, to []*sim.Machine) {
	for _, a := range from {
		for _, b := range to {
			t.Links([]*sim.Machine{a}, []*sim.Machine{b}, t.Between(a.Region, b.Region))
		}
	}
}

// Fault makes a store misbehave; "" heals it.
func (t *Testnet) Fault(store, fault string) error {
	if t.stores == nil {
		return errors.New("local: there are no stores in virtual time")
	}
	return t.stores.fault(store, fault)
}

// Reload gives a node a new file; the others hear of it by gossip, or read it at their next start.
func (t *Testnet) Reload(via string, limits []crdt.Definition) error {
	m, err := t.running(via)
	if err != nil {
		return err
	}
	return t.Cluster.Reload(m, limits)
}

// portWait is how long a starting node waits for a port that another program holds. The testnet
// stands still meanwhile.
const portWait = 100 * time.Millisecond

// setPorts gives a node the ports that it had, so that callers and Prometheus find it again after a
// restart. It fails if another program has taken one.
func (t *Testnet) setPorts(c *config.Config) error {
	t.mu.Lock()
	was, hasRun := t.bound[c.Node]
	t.mu.Unlock()
	if !hasRun {
		c.HTTP, c.MetricsPort = fmt.Sprint("127.0.0.1:", newPort()), newPort()
		return nil
	}
	metrics, err := netip.ParseAddrPort(was.Metrics)
	if err != nil {
		return fmt.Errorf("local: %w", err)
	}
	c.HTTP, c.MetricsPort = was.HTTP, int(metrics.Port())
	for _, addr := range []string{was.HTTP, was.Metrics} {
		if err := awaitPort(addr, t.byName[c.Node]); err != nil {
			return fmt.Errorf("%w; stop the program that has this port, and start the node again", err)
		}
	}
	return nil
}

// newPort prefers a port that the kernel gives to no connection while its node is down.
func newPort() int {
	port, _ := program.FreePort() // 0 lets the kernel choose
	return port
}

// awaitPort waits until nobody listens on an address. What is left of a crashed node on m may hold
// it for as long as that takes to exit.
func awaitPort(addr string, m *sim.Machine) error {
	for end := time.Now().Add(portWait); ; time.Sleep(5 * time.Millisecond) {
		isLastTry := time.Now().After(end) && m.Buried()
		l, err := net.Listen("tcp", addr)
		if err == nil {
			return l.Close()
		}
		if isLastTry {
			return err
		}
	}
}
