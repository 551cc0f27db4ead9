package harness

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limit/agreement"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/program"
)

// RestartAfter restarts nodes with their wall clocks advanced by d. The refill clock counts that time.
func RestartAfter(d time.Duration, ms ...*Machine) {
	StopAll(ms...)
	for _, m := range ms {
		m.Config.WallAhead += d
	}
	StartAll(ms...)
	time.Sleep(10 * time.Second)
}

// WithoutSnapshots runs f on a cluster in virtual time that takes snapshots only on request.
func WithoutSnapshots(t *testing.T, count int, set func(*config.Config), f func(t *testing.T, ms []*Machine)) {
	synctest.Test(t, func(t *testing.T) {
		ms := StartCluster(t, memnet.New(1), count, func(c *config.Config) {
			c.Persist.SnapshotEvery = 10000 * time.Hour
			set(c)
		})
		defer time.Sleep(5 * time.Minute) // for memberlist's timers
		defer func() { StopAll(ms...) }()
		time.Sleep(5 * time.Second)
		f(t, ms)
	})
}

// Machine is a host in virtual time. Nodes start and stop on it, and its data directory outlives them.
type Machine struct {
	T      *testing.T
	Net    *memnet.Network
	Addr   string
	Config config.Config
	Log    *program.Output

	WrapTransport func(memberlist.NodeAwareTransport) memberlist.NodeAwareTransport // optional
	Seeds         rand.Source                                                       // optional; see inside.NewSeeded

	*inside.Node
	End  func() error // stops the node, and returns the result of Run
	Stop func()       // stops the node, and fails the test if Run returns an error
}

// NewMachine returns the i-th machine of a network, with the limits "slow" and "hourly". It starts
// no node.
func NewMachine(t *testing.T, net *memnet.Network, i int, dir string) *Machine {
	m := &Machine{T: t, Net: net, Addr: fmt.Sprintf("10.0.0.%d:7946", i+1), Config: config.Default(), Log: &program.Output{}}
	m.Config.Node = fmt.Sprint("edge-", i)
	m.Config.Gossip = m.Addr
	m.Config.NoListen = true
	m.Config.DataDir = dir
	m.Config.Logger = slog.New(slog.NewTextHandler(m.Log, nil))
	m.Config.Limits = []crdt.Definition{fixture.Definition(t, "slow", 100, "60/m"), fixture.Definition(t, "hourly", 1000, "100/h")}
	m.Config.LimitsVersion, m.Config.Tick = 1, 50*time.Millisecond
	return m
}

// StartCluster starts count nodes, and waits until they are ready. It calls set with the config of
// each.
func StartCluster(t *testing.T, net *memnet.Network, count int, set func(c *config.Config)) (ms []*Machine) {
	for i := range count {
		m := NewMachine(t, net, i, nodetest.Disk(t))
		if i > 0 {
			m.Config.Join = []string{ms[0].Addr}
		}
		set(&m.Config)
		ms = append(ms, m)
	}
	StartAll(ms...)
	return ms
}

// StartAll starts a node on each machine, and waits until all are ready.
func StartAll(ms ...*Machine) {
	for _, m := range ms {
		m.Launch()
	}
	for _, m := range ms {
		m.AwaitReady()
	}
}

// StopAll shuts down the nodes cleanly, one after the other.
func StopAll(ms ...*Machine) {
	for _, m := range ms {
		m.Stop()
	}
}

// Partition cuts the links between one machine and others, or heals them if cut is false.
func Partition(net *memnet.Network, cut bool, one *Machine, others ...*Machine) {
	for _, o := range others {
		if cut {
			net.Cut(one.Addr, o.Addr)
		} else {
			net.Heal(one.Addr, o.Addr)
		}
	}
}

// Launch starts a node without waiting until it is ready.
func (m *Machine) Launch() {
	m.T.Helper()
	if err := m.TryLaunch(); err != nil {
		m.T.Fatal(err)
	}
}

// TryLaunch is like Launch, but returns an error instead of failing the test.
func (m *Machine) TryLaunch() error {
	transport, err := m.Net.Listen(m.Addr)
	if err != nil {
		return err
	}
	if m.WrapTransport != nil {
		transport = m.WrapTransport(transport)
	}
	m.Config.Transport = transport
	n, err := m.newNode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	m.Node, m.End = n, func() error { cancel(); return <-done }
	m.Stop = func() {
		if err := m.End(); err != nil {
			m.T.Errorf("%s: %v", m.Config.Node, err)
		}
	}
	return nil
}

func (m *Machine) newNode() (*inside.Node, error) {
	c := m.Config
	c.Voters = cmp.Or(c.Voters, config.UnknownVoters)
	if m.Seeds == nil {
		return inside.New(c)
	}
	return inside.NewSeeded(c, new(m.Seeds.Uint64()))
}

// Start starts a node, and waits until it is ready.
func (m *Machine) Start() {
	m.T.Helper()
	m.Launch()
	m.AwaitReady()
}

// AwaitReady waits up to a minute until the node is ready.
func (m *Machine) AwaitReady() {
	m.T.Helper()
	why := ""
	for range 6000 {
		var ok bool
		if ok, why = m.Ready(); ok {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	m.T.Fatalf("%s not ready: %s\n%s", m.Config.Node, why, m.Log)
}

// Kill ends nodes as kill -9 would: they send nothing more, and the next start finds the data
// directory as it is now.
func Kill(ms ...*Machine) {
	links := func(do func(a, b string)) {
		for _, m := range ms {
			for i := range 4 {
				if other := fmt.Sprintf("10.0.0.%d:7946", i+1); other != m.Addr {
					do(m.Addr, other)
				}
			}
		}
	}
	disks := make([]string, len(ms))
	for i, m := range ms {
		disks[i] = m.copyDisk()
	}
	links(ms[0].Net.Cut)
	for i, m := range ms {
		m.Stop()
		m.Config.DataDir = disks[i]
	}
	links(ms[0].Net.Heal)
}

// Crash is like Kill, but takes no time, so the next node can start before any peer notices. The
// old one ends in the background.
func (m *Machine) Crash() {
	synctest.Wait()
	m.Config.DataDir = m.copyDisk()
	_ = m.Config.Transport.Shutdown()
	end := m.End
	go func() { _ = end() }()
}

func (m *Machine) copyDisk() string {
	dir := nodetest.Disk(m.T)
	if err := os.CopyFS(dir, os.DirFS(m.Config.DataDir)); err != nil {
		m.T.Fatal(err)
	}
	return dir
}

// Impose applies the limits of c without a check for lost data, like those of a peer.
func (m *Machine) Impose(c *config.Config) error {
	return m.Limiter.Agreement().Reload(agreement.File{Limits: c.Limits, Version: c.LimitsVersion, Discard: c.Discard}, false)
}

// Level returns the tokens in a bucket.
func (m *Machine) Level(limit, key string) float64 {
	m.T.Helper()
	b, err := m.Look(limit, key)
	if err != nil {
		m.T.Fatal(err)
	}
	return b.Level.Tokens()
}

// MustTake takes tokens, and fails the test unless that is allowed.
func (m *Machine) MustTake(limit, key string, cost int64) {
	m.T.Helper()
	if d, err := m.Take(limit, key, cost); err != nil || !d.Allowed {
		m.T.Fatalf("%s: take of %d: %+v, %v", key, cost, d, err)
	}
}

// ExpectLevel checks that a bucket's level differs from want by at most within.
func (m *Machine) ExpectLevel(what, limit, key string, want, within float64) {
	m.T.Helper()
	if got := m.Level(limit, key); math.Abs(got-want) > within {
		m.T.Errorf("%s: %s of %s at %.2f, want %.2f", what, key, limit, got, want)
	}
}

// Bubble runs a test in virtual time, with an in-memory network.
func Bubble(t *testing.T, story func(t *testing.T, net *memnet.Network)) {
	synctest.Test(t, func(t *testing.T) {
		story(t, memnet.New(1))
		time.Sleep(5 * time.Minute) // for memberlist's timers
	})
}
