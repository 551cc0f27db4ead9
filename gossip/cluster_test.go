package gossip_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/memnet"
)

// toy is a State: a map from key to a number that only grows. A key is also the id of its item. It has nothing to audit.
type toy struct {
	mu    sync.Mutex
	value map[uint32]uint64
	dirty map[uint32]bool
}

func newToy() *toy { return &toy{value: map[uint32]uint64{}, dirty: map[uint32]bool{}} }

func (s *toy) set(key uint32, v uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.value[key], s.dirty[key] = max(s.value[key], v), true
}

func (s *toy) all() map[uint32]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.value)
}

func (s *toy) Drain(ids []uint32) []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids = append(ids, slices.Sorted(maps.Keys(s.dirty))...)
	clear(s.dirty)
	return ids
}

func (s *toy) Pack(dst []byte, ids []uint32, max, _ int) ([]byte, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := min(len(ids), max/12)
	for _, id := range ids[:count] {
		dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(dst, id), s.value[id])
	}
	return dst, count
}

func (s *toy) Unpack(b []byte, ids []uint32) ([]uint32, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; len(b) > 0; b = b[12:] {
		if id, v := binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:]); v > s.value[id] {
			s.value[id] = v
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (s *toy) Scan(_ uint64, ids []uint32, _ int) ([]uint32, uint64) {
	return slices.AppendSeq(ids, maps.Keys(s.all())), 0
}

func (s *toy) Beyond(int) bool                                            { return false }
func (s *toy) Header(dst []byte, _ string) []byte                         { return dst }
func (s *toy) Heard(string, []byte) error                                 { return nil }
func (s *toy) AuditPoint(dst []byte) []byte                               { return dst }
func (s *toy) AuditItems([]byte, int, func(uint32, uint64, uint64)) error { return nil }

// cluster is a few nodes on one network in memory, inside a synctest bubble.
type cluster struct {
	t     *testing.T
	net   *memnet.Network
	nodes []*node
	seq   uint64

	change func(*gossip.Config) // of every node that is started; nil: nothing
}

type node struct {
	*gossip.Gossip
	*toy
	addr       string
	rosterFile string
	cancel     context.CancelFunc
	done       chan error
}

func newCluster(t *testing.T, seed int64) *cluster {
	return &cluster{t: t, net: memnet.New(seed)}
}

// config is node i's: a, b, c… at 10.0.0.1…, with the first as seed.
func (c *cluster) config(i int) gossip.Config {
	c.seq++
	cfg := gossip.Config{Protocol: settings(string(rune('a'+i)), 1000*uint64(i+1)+c.seq), Logger: slog.New(slog.DiscardHandler)}
	if i > 0 {
		cfg.Seeds = []string{address(0)}
	}
	if c.change != nil {
		c.change(&cfg)
	}
	return cfg
}

func settings(node string, writer uint64) gossip.Protocol {
	return gossip.Protocol{Cluster: "test", Node: node, Region: "here", Writer: writer, State: newToy(),
		RoundRegion: 50 * time.Millisecond, RoundWAN: 200 * time.Millisecond, Lease: 3 * time.Second}
}

func address(i int) string { return fmt.Sprintf("10.0.0.%d:7946", i+1) }

func (c *cluster) listen(addr string) memberlist.NodeAwareTransport {
	c.t.Helper()
	tr, err := c.net.Listen(addr)
	if err != nil {
		c.t.Fatal(err)
	}
	return tr
}

// start runs a node at addr.
func (c *cluster) start(addr string, cfg gossip.Config, prepare ...func(*gossip.Gossip)) *node {
	c.t.Helper()
	if cfg.Transport == nil {
		cfg.Transport = c.listen(addr)
	}
	g, err := gossip.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, f := range prepare {
		f(g)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n := &node{Gossip: g, toy: cfg.State.(*toy), addr: addr, rosterFile: cfg.RosterFile, cancel: cancel, done: make(chan error, 1)}
	go func() { n.done <- g.Run(ctx) }()
	c.nodes = append(c.nodes, n)
	return n
}

// story runs f on a cluster of n nodes in virtual time. change may adapt their settings.
func story(t *testing.T, seed int64, n int, f func(t *testing.T, c *cluster, ns []*node), change ...func(*gossip.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, seed)
		defer c.stopAll()
		if len(change) > 0 {
			c.change = change[0]
		}
		f(t, c, c.grow(n))
	})
}

// grow starts n nodes, one after the other, and waits until all agree on the members.
func (c *cluster) grow(n int) []*node {
	c.t.Helper()
	for i := range n {
		c.start(address(i), c.config(i))
		c.until(5*time.Second, "a start is synced", func() bool { return c.nodes[i].View().Phase == gossip.Synced })
	}
	c.whole(n)
	return c.nodes
}

func (c *cluster) whole(n int) {
	c.t.Helper()
	c.until(20*time.Second, "all nodes agree on the members", func() bool {
		for _, x := range c.nodes {
			if v := x.View(); len(v.Members) != n || v.Roster != c.nodes[0].View().Roster || v.Phase != gossip.Synced {
				return false
			}
		}
		return true
	})
}

// until waits, in virtual time, for cond.
func (c *cluster) until(limit time.Duration, what string, cond func() bool) time.Duration {
	c.t.Helper()
	begin := time.Now()
	for !cond() {
		if time.Since(begin) > limit {
			for _, n := range c.nodes {
				v := n.View()
				c.t.Logf("%s: %v %q, roster %x, %d items, %+v", n.addr, v.Phase, v.PhaseNote, v.Roster, len(n.all()), n.Stats())
				for _, m := range v.Known {
					c.t.Logf("\t%s %v: heard %v, proven %v ago, lag %v", m.Node, m.State, time.Since(m.HeardAt), time.Since(m.ProvenAt), m.Lag)
				}
			}
			c.t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
	}
	return time.Since(begin)
}

// equal waits until all nodes hold the same.
func (c *cluster) equal(limit time.Duration) time.Duration {
	c.t.Helper()
	return c.until(limit, "all nodes hold the same", func() bool {
		first := c.nodes[0].all()
		for _, n := range c.nodes[1:] {
			if !maps.Equal(first, n.all()) {
				return false
			}
		}
		return true
	})
}

// stop stops a node, which leaves the cluster.
func (c *cluster) stop(n *node) error {
	c.nodes = slices.DeleteFunc(c.nodes, func(o *node) bool { return o == n })
	n.cancel()
	return <-n.done
}

// crash stops a node. What it sends while it leaves is lost, and its roster file stays as it was.
func (c *cluster) crash(n *node) {
	kept, err := os.ReadFile(n.rosterFile)
	for _, o := range c.nodes {
		if o != n {
			c.net.Cut(n.addr, o.addr)
		}
	}
	c.stop(n)
	if err == nil {
		if err := os.WriteFile(n.rosterFile, kept, 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, o := range c.nodes {
		c.net.Heal(n.addr, o.addr)
	}
}

func (c *cluster) stopAll() {
	for _, n := range c.nodes {
		n.cancel()
	}
	for _, n := range c.nodes {
		if err := <-n.done; err != nil {
			c.t.Errorf("%s: %v", n.addr, err)
		}
	}
	time.Sleep(5 * time.Minute) // timers of memberlist's that outlive it; a bubble wants to be empty
}

// member is how n sees node.
func (n *node) member(node string) gossip.Member {
	for _, m := range n.View().Known {
		if m.Node == node {
			return m
		}
	}
	return gossip.Member{}
}
