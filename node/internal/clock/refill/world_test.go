package refill

import (
	"fmt"
	"hash/fnv"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

const (
	testLease = 3 * time.Second
	silence   = 600 * time.Millisecond // a peer may be silent for this long without any effect
	round     = 50 * time.Millisecond
)

// world is a set of refill clocks that exchange headers in simulated time.
type world struct {
	t     testing.TB
	now   time.Time
	nodes []*node // sorted by name
	link  func(from, to string) bool

	writers uint64
}

type node struct {
	*Clock
	name       string
	writer     uint64
	sees       []*node // the members, as it knows them
	asleep     bool
	sendsParts bool  // it sends headers of format 1
	turn       int   // of the part that it sends next
	disk       Saved // the state that the node has synced to disk
	diskFull   bool
	ahead      time.Duration        // how far the node's clock is ahead
	gains      time.Duration        // how much the field ahead grows in each round
	got        map[string]time.Time // time of the newest frame received from each peer
	proven     map[string]time.Time // time of the newest frame from this node that each peer has received
}

func newWorld(t testing.TB, nodes int) *world {
	w := &world{t: t, now: time.Unix(1_000_000_000, 0), link: func(string, string) bool { return true }}
	for range nodes {
		w.add(Saved{})
	}
	w.meet()
	w.pass(5 * time.Second)
	return w
}

// add starts a node whose only known member is itself.
func (w *world) add(k Saved) *node {
	n := &node{Clock: New(Config{Lease: testLease, MaxExtrapolation: silence}), name: fmt.Sprint("n", len(w.nodes))}
	w.nodes = append(w.nodes, n)
	w.start(n, k)
	return n
}

func (w *world) start(n *node, k Saved) {
	n.Clock = New(Config{Lease: testLease, MaxExtrapolation: silence})
	n.Restore(k)
	w.writers++
	n.writer, n.sees = w.writers, []*node{n}
	n.got, n.proven = make(map[string]time.Time), make(map[string]time.Time)
}

// save writes unsaved agreement state to the simulated disk, as a real node does after each tick.
func (n *node) save(now time.Time) {
	if n.Unsaved() && !n.diskFull {
		n.disk = n.Save(now)
		n.MarkSaved(n.disk)
	}
}

// meet makes every node a known member on all nodes.
func (w *world) meet() {
	for _, n := range w.nodes {
		n.sees = w.nodes
	}
}

func (w *world) view(n *node) *gossip.View {
	v, print := &gossip.View{At: w.now, Self: n.name, Phase: gossip.Synced}, fnv.New64()
	for _, m := range n.sees {
		v.Members = append(v.Members, gossip.Member{Node: m.name, Writer: m.writer, ProvenAt: n.proven[m.name].Add(n.ahead)})
		fmt.Fprint(print, m.name, m.writer)
	}
	v.Roster = print.Sum64()
	return v
}

// pass advances the simulated time by d. In each round, the nodes tick and send one after the other.
func (w *world) pass(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(round)
		for i, from := range w.nodes {
			if from.asleep {
				continue
			}
			from.ahead += from.gains
			now := w.now.Add(time.Duration(i) * round / time.Duration(len(w.nodes)))
			v := w.view(from)
			from.Tick(now.Add(from.ahead), v)
			from.save(now)
			for _, to := range from.sees {
				if from == to || to.asleep || !w.link(from.name, to.name) {
					continue
				}
				header := from.AppendHeader(nil)
				if from.sendsParts {
					header = from.partsHeader(v)
				}
				if err := to.Hear(from.name, header); err != nil {
					w.t.Errorf("%s cannot read the header of %s: %v", to.name, from.name, err)
				}
				to.proven[from.name], to.got[from.name] = from.got[to.name], now
			}
		}
	}
}

// cut partitions the nodes, so that only nodes in the same group can communicate.
func (w *world) cut(groups ...[]int) {
	side := make(map[string]int)
	for i, group := range groups {
		for _, n := range group {
			side[w.nodes[n].name] = i
		}
	}
	w.link = func(from, to string) bool { return side[from] == side[to] }
}

func (w *world) heal() { w.link = func(string, string) bool { return true } }

// grows advances the time by d, and returns how much each node's reading has grown.
func (w *world) grows(p crdt.Policy, d time.Duration) (by []time.Duration) {
	before := make([]crdt.Instant, len(w.nodes))
	for i, n := range w.nodes {
		before[i] = n.Reading(p)
	}
	w.pass(d)
	for i, n := range w.nodes {
		by = append(by, time.Duration(n.Reading(p)-before[i]))
	}
	return by
}

// want checks the result of world.grows against the expected seconds, to within a tenth of a second.
func (w *world) want(what string, got []time.Duration, want ...float64) {
	w.t.Helper()
	for i := range want {
		if d := got[i].Seconds() - want[i]; d < -0.11 || d > 0.11 {
			w.t.Errorf("%s: the readings grew by %v, want %v s", what, got, want)
			return
		}
	}
}
