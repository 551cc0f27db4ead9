package model_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// cluster is the product under test: real nodes on an in-memory network, in virtual time.
type cluster struct {
	network  *memnet.Network
	members  []*member
	config   config.Config
	isolated *member        // cut off from the others, or nil
	running  sync.WaitGroup // all goroutines, including those of crashed nodes
}

// member is one machine, and the node that runs on it.
type member struct {
	name, addr, dir string

	*node.Node
	fronts    *harness.Server
	redis     *redisConn
	token     string // the operator's
	transport memberlist.NodeAwareTransport
	cancel    context.CancelFunc
	ended     chan error
}

var noLog = slog.New(slog.DiscardHandler)

func newCluster(nodes int, dir string) *cluster {
	c := &cluster{network: memnet.New(1)}
	for i := 1; i <= nodes; i++ {
		name := fmt.Sprint("n", i)
		c.members = append(c.members, &member{name: name, addr: fmt.Sprintf("10.0.0.%d:7946", i), dir: filepath.Join(dir, name)})
	}
	return c
}

// parse sets the config for later starts.
func (c *cluster) parse(yaml string) (err error) {
	c.config, _, err = config.Parse("", []byte(yaml))
	return err
}

// configure is parse, and reloads the config on all running nodes.
func (c *cluster) configure(yaml string) (err error) {
	if err = c.parse(yaml); err != nil {
		return err
	}
	for _, m := range c.members {
		if m.Node != nil {
			m.fronts.Envoy.Replace(c.config.Envoy) // without a file, because a file watcher would stop virtual time
			err = errors.Join(err, m.Replace(c.config.Limits, c.config.LimitsVersion))
		}
	}
	return err
}

// found starts a new cluster.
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
				join = append(join, other.addr)
			}
		}
		if err := c.launch(m, join); err != nil {
			return err
		}
	}
	return c.awaitReady()
}

func (c *cluster) awaitReady() error {
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		if !slices.ContainsFunc(c.members, c.isStarting) {
			time.Sleep(time.Duration(len(c.members)-1) * time.Second) // the refill clocks catch up when all members are back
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
			c.network.Cut(m.addr, other.addr)
		}
	}
}

// heal ends a partition, and waits until the cluster is ready.
func (c *cluster) heal() error {
	c.isolated = nil
	c.network.HealAll()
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

func (c *cluster) launch(m *member, join []string) (err error) {
	if m.transport, err = c.network.Listen(m.addr); err != nil {
		return err
	}
	cfg := c.config
	cfg.Node, cfg.Gossip, cfg.Join, cfg.Transport, cfg.DataDir = m.name, m.addr, join, m.transport, m.dir
	cfg.NoListen, cfg.Insecure, cfg.Logger = true, true, noLog
	cfg.Redis = "127.0.0.1:6379" // not bound: a loopback address means that clients need no token
	n, err := node.New(cfg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	m.Node, m.cancel, m.ended = n, cancel, ended
	c.running.Go(func() { ended <- n.Run(ctx) })
	synctest.Wait()
	fronts, err := harness.NewServer(n)
	if err != nil {
		return err
	}
	listener, conn := newRedisPipe()
	m.fronts, m.redis = fronts, conn
	c.running.Go(func() { fronts.ServeRedis(ctx, listener) })
	token, err := os.ReadFile(filepath.Join(m.dir, "operator.token"))
	m.token = strings.TrimSpace(string(token))
	return err
}

// stop shuts a node down cleanly.
func (m *member) stop() error {
	if m.Node == nil {
		return nil
	}
	m.Node = nil
	m.cancel()
	return <-m.ended
}

// crash is kill -9: the node sends nothing more, and the next start finds the data directory as it is now.
func (m *member) crash() error {
	synctest.Wait()
	old := m.dir
	m.dir += "+"
	err := os.CopyFS(m.dir, os.DirFS(old))
	m.transport.Shutdown()
	m.Node = nil
	m.cancel()
	return err
}

func (c *cluster) close() {
	for _, m := range c.members {
		m.stop()
	}
	c.running.Wait()
	time.Sleep(5 * time.Minute) // memberlist's last goroutines end
}
