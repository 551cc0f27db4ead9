package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/support/delay"
)

// cluster runs replicas in virtual time. A replica's state is the number of proposals that it has
// applied, and each proposal carries its sequence number. The cluster can therefore detect a gap in
// a state, as well as two different entries at one index.
type cluster struct {
	t      *testing.T
	nodes  map[string]*testNode
	limits *limits // nil: the defaults
	memory bool    // nodes have no directory
	voters []string
	ctx    context.Context

	mu      sync.Mutex // guards the fields below, and the second group of fields in each testNode
	delay   time.Duration
	links   map[[2]string]chan packet
	history map[uint64][2]uint64 // the term and proposal number at each index; nil disables recording
	highest uint64               // the highest state that any node has reached
	drop    func(from, to string, m message) bool
	relays  *rand.Rand // if not nil, it delays and duplicates some messages, as a detour through another node can
}

type packet struct {
	due time.Time
	msg []byte
}

type testNode struct {
	name, dir    string
	store        *Store
	cancel       func()
	done         chan error
	term, number uint64 // of the last proposal

	replica           *Replica // nil: stopped
	state, saved      uint64   // in memory and on disk
	copies, syncs     int
	syncTime          time.Duration
	copyTime          time.Duration
	diskErr, applyErr error
	cut, alone        bool
	snapshotDamaged   bool
}

var errInjected = errors.New("injected failure")

func simulate(t *testing.T, test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{
			t: t, ctx: t.Context(), delay: time.Millisecond,
			nodes: map[string]*testNode{}, links: map[[2]string]chan packet{}, history: map[uint64][2]uint64{},
		}
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			c.nodes[name] = &testNode{name: name, dir: filepath.Join(t.TempDir(), "log"), syncTime: time.Millisecond}
		}
		defer func() { c.powerOff(c.running()...) }()
		test(c)
	})
}

func (c *cluster) with(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func read[T any](c *cluster, field *T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *field
}

func set[T any](c *cluster, field *T, value T) { c.with(func() { *field = value }) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// found starts a log, and returns its leader and followers.
func (c *cluster) found(names ...string) (leader *testNode, followers []*testNode) {
	c.voters = names
	var voters []Member
	for _, name := range names {
		voters = append(voters, Member{ID: NewID(), Node: name})
	}
	for _, m := range voters {
		c.load(c.nodes[m.Node])
		must(c.t, c.nodes[m.Node].store.Create(c.ctx, Origin{Log: 1, Self: m, Voters: voters, Term: 7}))
	}
	for _, name := range names {
		c.run(c.nodes[name])
	}
	leader = c.settle()
	return leader, slices.DeleteFunc(c.running(), func(n *testNode) bool { return n == leader })
}

func (c *cluster) load(n *testNode) {
	if c.memory {
		n.dir = ""
	}
	power, off := context.WithCancel(c.ctx)
	n.cancel = off
	n.store = NewStore(n.dir, slog.New(slog.DiscardHandler))
	if c.limits != nil {
		n.store.limits = *c.limits
	}
	n.store.SetSync(func(*os.File) error {
		delay.Sleep(power, read(c, &n.syncTime))
		c.with(func() { n.syncs++ })
		return errors.Join(power.Err(), read(c, &n.diskErr))
	})
	n.store.Load(func(Snapshot) bool { return !n.snapshotDamaged })
}

// start restarts nodes. A node without a usable log joins with a new ID.
func (c *cluster) start(nodes ...*testNode) {
	for _, n := range nodes {
		c.load(n)
		info := n.store.Info()
		if info.Lost != n.snapshotDamaged {
			c.t.Errorf("%s: lost = %v", n.name, info.Lost)
		}
		if info.Log == 0 || info.Lost {
			must(c.t, n.store.Create(c.ctx, Origin{Log: 1, Self: Member{ID: NewID(), Node: n.name}}))
		}
		c.run(n)
	}
}

func (c *cluster) run(n *testNode) {
	r := New(Config{
		Store: n.store,
		Send:  func(to string, msg []byte) { c.send(n, c.nodes[to], msg) },
		Apply: func(e Entry) error { return c.apply(n, e) },
		Copy:  func(ctx context.Context, from string) error { return c.copy(ctx, n, c.nodes[from]) },
		Alone: func() bool { return read(c, &n.alone) },
	})
	r.SetVoters(c.voters)
	set(c, &n.replica, r)
	ctx, stop := context.WithCancel(c.ctx)
	off := n.cancel
	n.cancel = func() {
		off()
		stop()
	}
	n.done = make(chan error, 1)
	go func() { n.done <- r.Run(ctx) }()
}

// powerOff stops nodes at the same instant. They lose their memory, and all but a fragment of what
// they have not synced.
func (c *cluster) powerOff(nodes ...*testNode) {
	for _, n := range nodes {
		set(c, &n.replica, nil)
		n.cancel()
	}
	for _, n := range nodes {
		if err := <-n.done; err != nil {
			c.t.Errorf("%s: %v", n.name, err)
		}
		n.store.Close()
		for name, size := range n.store.Synced() {
			must(c.t, os.Truncate(filepath.Join(n.dir, name), size+5))
		}
		c.with(func() { n.state = n.saved })
	}
}

func (c *cluster) wipe(n *testNode) {
	os.RemoveAll(n.dir)
	os.Remove(n.dir + ManifestSuffix)
	c.with(func() { n.state, n.saved = 0, 0 })
}

func (c *cluster) send(from, to *testNode, msg []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.t.Failed() { // replicas that have diverged would reject each other's entries forever
		return
	}
	if from.cut || to.cut || from.replica == nil {
		return
	}
	if c.drop != nil {
		m, _ := decodeMessage(msg)
		if c.drop(from.name, to.name, m) {
			return
		}
	}
	if c.relays != nil && c.relays.IntN(4) == 0 {
		late := time.Duration(c.relays.IntN(3000)) * time.Millisecond
		go c.arrive(packet{time.Now().Add(late), msg}, to)
		if c.relays.IntN(2) == 0 {
			return
		}
	}
	key := [2]string{from.name, to.name}
	if c.links[key] == nil {
		c.links[key] = make(chan packet, 1024)
		go c.carry(c.links[key], to)
	}
	select {
	case c.links[key] <- packet{time.Now().Add(c.delay), msg}:
	default:
	}
}

func (c *cluster) carry(link chan packet, to *testNode) {
	for {
		select {
		case p := <-link:
			c.arrive(p, to)
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *cluster) arrive(p packet, to *testNode) {
	delay.Sleep(c.ctx, time.Until(p.due))
	if r := read(c, &to.replica); r != nil {
		r.Receive(p.msg)
	}
}

func (c *cluster) apply(n *testNode, e Entry) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	number, _ := binary.Uvarint(e.Data)
	if n.applyErr != nil && number > 0 {
		return n.applyErr
	}
	if c.history != nil {
		entry := [2]uint64{e.Term, number}
		if earlier, ok := c.history[e.Index]; ok && earlier != entry {
			c.t.Errorf("%s applies %v at index %d, where %v was applied", n.name, entry, e.Index, earlier)
		}
		c.history[e.Index] = entry
	}
	if number > n.state+1 {
		c.t.Errorf("%s applies proposal %d after %d", n.name, number, n.state)
	}
	n.state = max(n.state, number)
	c.highest = max(c.highest, number)
	return nil
}

// copy simulates a state copy that takes n.copyTime. It reads the peer's state halfway through.
func (c *cluster) copy(ctx context.Context, n, from *testNode) error {
	delay.Sleep(ctx, read(c, &n.copyTime)/2)
	state := read(c, &from.state)
	delay.Sleep(ctx, read(c, &n.copyTime)/2)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.cut || ctx.Err() != nil {
		return errInjected
	}
	n.copies++
	n.state = max(n.state, state)
	n.saved = n.state
	return nil
}

func (c *cluster) snapshot(nodes ...*testNode) {
	for _, n := range nodes {
		truncate := n.store.Checkpoint()
		c.with(func() { n.saved = n.state })
		truncate(Snapshot{Writer: 1, Values: 1})
	}
}

func (c *cluster) running() (nodes []*testNode) {
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		if n := c.nodes[name]; n.replica != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (c *cluster) setVoters(names ...string) {
	c.voters = names
	for _, n := range c.running() {
		n.replica.SetVoters(names)
	}
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	began := time.Now()
	for synctest.Wait(); !done(); synctest.Wait() {
		if time.Since(began) > time.Minute {
			for _, n := range c.running() {
				c.t.Logf("%s: state %d, %+v, %+v", n.name, read(c, &n.state), n.replica.Status(), n.store.Info())
			}
			c.t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(time.Millisecond + time.Since(began)/50)
	}
}

func (c *cluster) leader() (leader *testNode) {
	c.t.Helper()
	c.await("a leader", func() bool {
		for _, n := range c.running() {
			if n.replica.Status().Leading {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// propose proposes count entries on n. It does nothing unless n is the leader.
func (c *cluster) propose(n *testNode, count int) {
	status := n.replica.Status()
	if !status.Leading {
		return
	}
	if n.term != status.Term {
		n.term, n.number = status.Term, read(c, &n.state)
	}
	for range count {
		n.number++
		n.replica.Propose(n.term, binary.AppendUvarint(nil, n.number))
	}
}

// commit proposes entries, and waits until a node has applied them.
func (c *cluster) commit(count int, on *testNode) {
	c.t.Helper()
	leader := c.leader()
	c.propose(leader, count)
	c.await("a commit", func() bool { return read(c, &on.state) >= leader.number })
}

// settle waits until exactly the wanted nodes are voters, and each has applied everything that any
// node ever applied.
func (c *cluster) settle() (leader *testNode) {
	c.t.Helper()
	c.await("the voters to agree", func() bool {
		return !slices.ContainsFunc(c.voters, func(name string) bool {
			s := c.nodes[name].replica.Status()
			votes := s.Voter && len(s.Members) == len(c.voters) && countVoters(s.Members) == len(c.voters)
			return !votes || !s.CaughtUp || read(c, &c.nodes[name].state) != read(c, &c.highest)
		})
	})
	return c.leader()
}
