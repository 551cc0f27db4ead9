package sim_test

import (
	"encoding/json"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/sim"
)

// The promise: when more than half of the voters are intact, have loaded their data, and have
// reached each other for promiseAfter, each of them is ready, refills, and decides every strict
// request. A voter stays intact through any crash or power failure, until it leaves or loses its
// disk. The promise does not apply while the members change.
const (
	promiseAfter = 10 * time.Second
	outageBefore = 5 * time.Second // after this time, the other nodes have noticed that a voter is unreachable
	copiedWithin = 3 * time.Second // a node that has reached the leader for this long has copied its data and its list of voters
)

// promise checks liveness. It derives what to expect from the injected faults, and not from the
// nodes' own view of their majority.
type promise struct {
	c      *strictCluster
	voters []*sim.Machine // nil: the members are changing

	intact    since[*sim.Machine]
	following since[*sim.Machine]
	joining   since[string] // members that have not had a vote yet, where a test tracks them
	together  since[[2]*sim.Machine]
	proposed  []*sim.Machine // the voters that the leader lists
	unchanged time.Duration  // since when the voters have been unchanged
	looked    time.Duration
	degraded  bool

	// strictCluster.mu guards the rest, and writes of degraded.
	covered since[*inside.Node]
	judged  int // requests that the promise covered while a voter was missing
	broken  bool
}

// since records, for each key, the time from which a condition has held.
type since[K comparable] map[K]time.Time

func (s since[K]) set(key K, holds bool) {
	_, held := s[key]
	if !holds {
		delete(s, key)
	} else if !held {
		s[key] = time.Now()
	}
}

func (s since[K]) lasted(key K, d time.Duration) bool {
	began, holds := s[key]
	return holds && time.Since(began) >= d
}

// watchPromise makes strictCluster.sleep and strictCluster.take check the liveness promise
// described above. The test must not lose packets, break disks or start a second cluster, because
// the checker does not model those faults.
func (c *strictCluster) watchPromise() {
	c.clients.Wait()
	c.promise = &promise{c: c, intact: since[*sim.Machine]{}, following: since[*sim.Machine]{}, joining: since[string]{},
		together: since[[2]*sim.Machine]{}, covered: since[*inside.Node]{}}
	c.sleep(copiedWithin + time.Second)
}

func (p *promise) tick() {
	if p == nil {
		return
	}
	c := p.c
	loaded := func(m *sim.Machine) bool { return m.Node != nil && m.Node.CaughtUp() }
	for _, a := range c.Machines {
		for _, b := range c.Machines {
			p.together.set([2]*sim.Machine{a, b}, loaded(a) && loaded(b) && c.Linked(a, b))
		}
	}
	look := c.Now()-p.looked >= 200*time.Millisecond
	if look {
		p.looked = c.Now()
		p.followVoters()
	}
	covered := p.majorities()
	c.mu.Lock()
	defer c.mu.Unlock()
	p.degraded = len(covered) < len(p.voters)
	for n := range p.covered {
		p.covered.set(n, slices.ContainsFunc(covered, func(m *sim.Machine) bool { return m.Node == n }))
	}
	for _, m := range covered {
		p.covered.set(m.Node, true)
		if !look {
			continue
		}
		if s := m.Node.Cluster(); !s.Ready || s.Policies["quorum"].Speed == 0 {
			p.fail(m.Node, "is not ready, or does not refill")
		}
	}
}

// fail reports the first breach. Caller holds strictCluster.mu.
func (p *promise) fail(n *inside.Node, what string) {
	s := n.Cluster()
	if !p.broken {
		p.broken = true
		p.c.t.Errorf("unavailable: at %v, %s %s in a healthy majority; it is %s, and says %q", p.c.Now(), s.Node, what, s.State, s.StrictUnavailable)
	}
}

// votersOf returns the voters that a node lists, and whether it reaches a member that is still to
// get a vote.
func (p *promise) votersOf(m *sim.Machine) (voters []*sim.Machine, pending bool) {
	for _, member := range m.Node.Cluster().Members {
		if member.Voter {
			voters = append(voters, p.c.Machines[slices.IndexFunc(p.c.Machines, func(o *sim.Machine) bool { return o.Name == member.Node })])
		}
		pending = pending || !member.Voter && (member.State == "alive" || p.joining.lasted(member.Node, 0))
	}
	return voters, pending
}

// followVoters updates which machines have reached the leader for long enough to have its data, and
// which machines are the voters.
func (p *promise) followVoters() {
	c := p.c
	var coordinator *sim.Machine
	for _, m := range c.Up() {
		if here, _ := m.Node.Coordinates(); here {
			coordinator = m
		}
	}
	for _, m := range c.Machines {
		p.following.set(m, p.together.lasted([2]*sim.Machine{m, coordinator}, 0))
		if p.following.lasted(m, copiedWithin) {
			p.intact.set(m, true)
		}
	}
	for _, m := range p.voters {
		if !m.Fit() {
			continue
		}
		if voters, pending := p.votersOf(m); len(voters) > 0 && (pending || !slices.Equal(voters, p.voters)) {
			p.voters, p.unchanged = nil, c.Now()
		}
	}
	if coordinator == nil {
		p.unchanged = c.Now()
	} else if voters, pending := p.votersOf(coordinator); pending || !slices.Equal(voters, p.proposed) {
		p.proposed, p.unchanged = voters, c.Now()
	} else if c.Now()-p.unchanged >= copiedWithin {
		p.voters = voters
		for _, m := range voters {
			p.joining.set(m.Name, false)
		}
	}
}

// majorities returns the voters to which the promise applies.
func (p *promise) majorities() (covered []*sim.Machine) {
	var all uint
	for set := range uint(1) << len(p.voters) {
		holds := 2*bits.OnesCount(set) > len(p.voters)
		for i, a := range p.voters {
			for j, b := range p.voters {
				holds = holds && (set>>i&(set>>j)&1 == 0 || p.intact.lasted(a, 0) && p.together.lasted([2]*sim.Machine{a, b}, promiseAfter))
			}
		}
		if holds {
			all |= set
		}
	}
	for i, m := range p.voters {
		if all>>i&1 == 1 {
			covered = append(covered, m)
		}
	}
	return covered
}

// ends is called when a node has crashed, or has begun to stop.
func (p *promise) ends(m *sim.Machine) {
	if p != nil {
		p.following.set(m, false)
		p.tick()
	}
}

// stopped is called after a clean stop, in which the node may have left.
func (p *promise) stopped(m *sim.Machine) {
	if p == nil {
		return
	}
	type entry struct {
		Node  string
		State int
	}
	var roster struct{ Entries []entry }
	text, err := os.ReadFile(filepath.Join(m.Dir(), "roster"))
	if os.IsNotExist(err) { // the node has not joined yet
		return
	}
	must(p.c.t, err)
	must(p.c.t, json.Unmarshal(text, &roster))
	if slices.ContainsFunc(roster.Entries, func(e entry) bool { return e.Node == m.Name && e.State != int(gossip.Joined) }) {
		p.losesData(m)
		p.membersChange()
		p.joining.set(m.Name, p.c.voters > 0) // with gossip.voters, its next run stays a member even if it stops before it has a vote
	}
}

func (p *promise) losesData(m *sim.Machine) {
	if p != nil {
		p.intact.set(m, false)
	}
}

func (p *promise) membersChange() { p.voters, p.unchanged = nil, p.c.Now() }

// judge checks a request that has just ended.
func (p *promise) judge(n *inside.Node, took time.Duration, undecided bool) {
	if p == nil {
		return
	}
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if !p.covered.lasted(n, took) {
		return
	}
	if p.degraded {
		p.judged++
	}
	if undecided {
		p.fail(n, "leaves a request undecided")
	}
}
