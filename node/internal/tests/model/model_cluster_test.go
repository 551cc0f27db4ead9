package model_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

// cluster is the product under test. Its methods return errors, so that a history that fails in
// them is reported and shrunk.
type cluster struct {
	members  []*member
	config   config.Config
	isolated *member         // cut off from the others, or nil
	seeds    rand.Source     // of each start of a node
	started  func(time.Time) // is told when nodes that have started are ready
}

// member is a machine, and the clients of its node. Its Node is nil while none runs.
type member struct {
	*harness.Operator
	bearer     string // the operator's Authorization header
	redis      *redisConn
	closeRedis context.CancelFunc
}

var noLog = slog.New(slog.DiscardHandler)

func newCluster(t *testing.T, net *memnet.Network, nodes int, seeds rand.Source) *cluster {
	c := &cluster{seeds: seeds, started: func(time.Time) {}}
	for i := range nodes {
		m := harness.NewMachine(t, net, i, nodetest.Disk(t))
		m.Config.Node, m.Config.Tick, m.Config.Insecure, m.Config.Logger = fmt.Sprint("n", i+1), config.Default().Tick, true, noLog
		m.Seeds = seeds
		m.Config.Redis = "127.0.0.1:6379" // not bound: a loopback address means that clients need no token
		c.members = append(c.members, &member{Operator: harness.NewOperator(m)})
	}
	return c
}

// parse sets the config for later starts.
func (c *cluster) parse(yaml string) (err error) {
	before := c.config
	c.config, _, err = config.Parse("", []byte(yaml))
	c.config.Discard = fixture.DiscardAll(&before, c.config.LimitsVersion)
	restoreRejected(&c.config)
	return err
}

// configure parses a config and reloads it on all running nodes.
func (c *cluster) configure(yaml string) (err error) {
	if err = c.parse(yaml); err != nil {
		return err
	}
	for _, m := range c.members {
		if m.Node != nil {
			m.Server().Envoy.Replace(c.config.Envoy) // without a file, because a file watcher would stop virtual time
			err = errors.Join(err, m.Impose(&c.config))
		}
	}
	return err
}

// found founds a new cluster, and starts its nodes.
func (c *cluster) found() error {
	if err := c.launch(c.members[0], nil); err != nil {
		return err
	}
	return c.start(c.members[1:]...)
}

// start starts nodes, and waits until the cluster is ready.
func (c *cluster) start(members ...*member) error {
	for _, m := range members {
		var join []string
		for _, other := range c.members {
			if other != m {
				join = append(join, other.Addr)
			}
		}
		if err := c.launch(m, join); err != nil {
			return err
		}
	}
	err := c.awaitReady()
	c.started(time.Now().Add(-c.catchUpTime()))
	return err
}

// catchUpTime is how long the refill clocks take to catch up when all members are back.
func (c *cluster) catchUpTime() time.Duration { return time.Duration(len(c.members)-1) * time.Second }

func (c *cluster) awaitReady() error {
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		if !slices.ContainsFunc(c.members, c.isStarting) {
			time.Sleep(c.catchUpTime())
			return nil
		}
	}
	return errors.New("the cluster is not ready after a minute")
}

func (c *cluster) isStarting(m *member) bool {
	ready, _ := m.Ready()
	return !ready || m.Stats().AliveMembers != len(c.members)
}

// isolate partitions the cluster into one node and all others.
func (c *cluster) isolate(m *member) {
	c.isolated = m
	for _, other := range c.members {
		if other != m {
			m.Net.Cut(m.Addr, other.Addr)
		}
	}
}

// delay sets the delay of the links between one node and all others.
func (c *cluster) delay(m *member, d time.Duration) {
	for _, other := range c.members {
		if other != m {
			m.Net.Link(m.Addr, other.Addr, memnet.Link{Delay: d})
			m.Net.Link(other.Addr, m.Addr, memnet.Link{Delay: d})
		}
	}
}

// heal ends a partition, and waits until the cluster is ready.
func (c *cluster) heal() error {
	c.isolated.Net.HealAll()
	c.isolated = nil
	return c.awaitReady()
}

// reachableFrom returns how many running nodes are on a node's side, including itself.
func (c *cluster) reachableFrom(m *member) (n int) {
	for _, other := range c.members {
		if other.Node != nil && (other == c.isolated) == (m == c.isolated) {
			n++
		}
	}
	return n
}

func (c *cluster) launch(m *member, join []string) error {
	m.Config.Limits, m.Config.LimitsVersion, m.Config.Envoy, m.Config.Join = c.config.Limits, c.config.LimitsVersion, c.config.Envoy, join
	m.Config.Discard = c.config.Discard
	if err := m.TryLaunch(); err != nil {
		return err
	}
	synctest.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	listener, conn := newRedisPipe()
	go m.Server().ServeRedis(ctx, listener)
	m.redis, m.closeRedis, m.bearer = conn, cancel, fixture.OperatorBearer(m.T, &m.Config)
	return nil
}

// stop shuts a node down cleanly.
func (m *member) stop() error {
	if m.Node == nil {
		return nil
	}
	m.disconnect()
	return m.End()
}

func (m *member) disconnect() {
	m.closeRedis()
	m.Node = nil
}

func (c *cluster) close() {
	for _, m := range c.members {
		m.stop()
	}
}
