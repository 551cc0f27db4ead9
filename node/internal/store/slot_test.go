package store_test

import (
	"errors"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
)

// neighbours is a set of nodes that have all taken from alice's bucket, and have equal copies of it.
type neighbours []neighbour

type neighbour struct {
	*limiter.Buckets
	n *node
}

func asNeighbour(n *node) neighbour { return neighbour{n.Buckets(), n} }

func newNeighbours(t *testing.T, nodes int) (c neighbours) {
	for range nodes {
		n := quietNode(t, 1000, "10", 1000)
		n.store.SetCaughtUp(true)
		c = append(c, asNeighbour(n))
		n.Take("bench", "alice", 10)
	}
	c.exchange(t)
	return c
}

// send delivers items from one node to another. It returns the items that the receiver would relay.
func (c neighbours) send(t *testing.T, from, to int, ids []uint32) (size int, learnt []uint32) {
	t.Helper()
	payload, _ := c[from].Pack(nil, ids, 1<<16)
	if len(payload) == 0 {
		return 0, nil
	}
	return len(payload), learn(t, c[to].Buckets, payload)
}

// exchange lets all nodes send each other their changes, until none are left. It returns the largest payload.
func (c neighbours) exchange(t *testing.T) (largest int) {
	t.Helper()
	for quiet := 0; quiet < len(c); {
		for i := range c {
			ids := c[i].Drain(nil, false)
			quiet++
			if len(ids) > 0 {
				quiet = 0
			}
			for j := range c {
				if i != j && len(ids) > 0 {
					size, _ := c.send(t, i, j, ids)
					largest = max(largest, size)
				}
			}
		}
	}
	return largest
}

func (c neighbours) level(i int) crdt.Milli {
	b, _ := c[i].n.Look("bench", "alice")
	return b.Level / crdt.Token
}

// However many writers a bucket has, a take sends only one slot to the peers. Any other change sends the whole bucket.
func TestATakeTellsOneSlot(t *testing.T) {
	c := newNeighbours(t, 20)
	c[0].n.Take("bench", "alice", 5)
	if size := c.exchange(t); size > 80 {
		t.Errorf("one take: %d bytes", size)
	}
	c[0].n.Credit("bench", "alice", 2)
	if size := c.exchange(t); size < 300 {
		t.Errorf("a credit: %d bytes, for 20 slots", size)
	}
	for i := range c {
		if got := c.level(i); got != 1000-200-5+2 {
			t.Errorf("node %d sees %d", i, got)
		}
	}
}

// If a link is cut, a third node relays the take. It must send the slot that it has received, not its own.
func TestWhoPassesATakeOnTellsWhoseItIs(t *testing.T) {
	c := newNeighbours(t, 12)
	c[0].n.Take("bench", "alice", 5)
	_, learnt := c.send(t, 0, 1, c[0].Drain(nil, false))
	c.send(t, 1, 2, learnt)
	if got := c.level(2); got != 1000-120-5 {
		t.Errorf("behind the cut: %d left", got)
	}
}

// A node that has evicted a bucket ignores single slots of it. Once it takes from the bucket, its peers send it what it lacks.
func TestWhoForgotABucketHearsOfItWithItsNextTake(t *testing.T) {
	c := newNeighbours(t, 12)
	n := c[3].n
	n.store.ForgetAll()
	c[0].n.Take("bench", "alice", 5)
	c.exchange(t)
	if got := c.level(3); got != 1000 {
		t.Errorf("a slot alone makes a forgotten bucket one of %d", got)
	}
	n.Take("bench", "alice", 1)
	c.exchange(t)
	for i := range c {
		if got := c.level(i); got != 1000-120-5-1 {
			t.Errorf("node %d sees %d", i, got)
		}
	}
}

// A single slot can reach a new node before its bucket does. The node then has it sent again.
func TestASlotWaitsForTheFirstSync(t *testing.T) {
	c := newNeighbours(t, 12)
	c[0].n.Take("bench", "alice", 5)
	payload, _ := c[0].Pack(nil, c[0].Drain(nil, false), 1<<16)
	fresh := asNeighbour(quietNode(t, 1000, "10", 1000))
	if err := fresh.Join(payload, func(uint32) {}); !errors.Is(err, gossip.ErrNotYet) {
		t.Errorf("a slot of an unknown bucket: %v", err)
	}
	ids, _ := c[1].Scan(0, nil, 100)
	whole, _ := c[1].Pack(nil, ids, 1<<16)
	fresh.n.Begin()
	for _, p := range [][]byte{whole, payload} {
		if err := fresh.Join(p, func(uint32) {}); err != nil {
			t.Error(err)
		}
	}
	if b, _ := fresh.n.Look("bench", "alice"); b.Level != (1000-120-5)*crdt.Token {
		t.Errorf("the new node sees %d", b.Level)
	}
}

// If a partition has delayed a new slot, some of its takes have been refilled, so the whole bucket must be sent.
func TestALateNewSlotComesWithItsBucket(t *testing.T) {
	c := newNeighbours(t, 12)
	late := asNeighbour(quietNode(t, 1000, "10", 1000))
	ids, _ := c[0].Scan(0, nil, 100)
	whole, _ := c[0].Pack(nil, ids, 1<<16)
	if err := late.Join(whole, func(uint32) {}); err != nil {
		t.Fatal(err)
	}
	late.Drain(nil, false)
	late.n.Take("bench", "alice", 600)
	ids = late.Drain(nil, false)
	if b, _ := late.Pack(nil, ids, 1<<16); len(b) > 80 {
		t.Errorf("a new slot: %d bytes", len(b))
	}
	late.n.refill.Shown[crdt.Quorum].Add(100e9)
	late.n.Take("bench", "alice", 600)
	if b, _ := late.Pack(nil, ids, 1<<16); len(b) < 200 {
		t.Errorf("a new slot after 100 s: %d bytes", len(b))
	}
}
