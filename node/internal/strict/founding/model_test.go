package founding

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// The model has three nodes. For each step, a node may see any status that a peer has ever had, or
// none, which covers lost, delayed and reordered messages. It may propose whenever it reaches a
// quorum, so no timeout matters. Raft is taken to be correct: an entry is committed on any majority
// of the replicas that run.

var modelNames = [3]string{"a", "b", "c"}

// decisions has one bit for the decision of each log.
type decisions uint8

type modelNode struct {
	status  int       // an index into checker.statuses
	history string    // every status that the node has had, as sorted indexes encoded as runes
	run     uint8     // the number of times that the node has lost its disk
	state   decisions // the decisions that the node has applied
	entries decisions // the decisions in the node's replica
}

type modelLog struct {
	ballot  Ballot
	voters  [3]uint64 // IDs; 0: the node is no voter
	index   uint8
	initial decisions
}

type budget struct{ proposals, crashes, lostDisks, changes int8 }

type world struct {
	nodes   [3]modelNode
	logs    [4]modelLog
	decided decisions
	left    budget
}

type modelStatus struct {
	Status
	run uint8
}

type checker struct {
	t        *testing.T
	statuses []*modelStatus
	indexes  map[string]int
	steps    map[[4]int][]Step // a cache, keyed by the three statuses that a node sees and the node's index
	parents  map[world]int     // indexes into queue
	queue    []world
	at       int
	budget   budget
	replaced bool // a log has decided after another one
}

func (c *checker) status(w *world, i int) Status { return c.statuses[w.nodes[i].status].Status }

func (c *checker) set(w *world, i int, s Status) {
	n := &w.nodes[i]
	key := fmt.Sprint(s, n.run)
	index, ok := c.indexes[key]
	if !ok {
		index = len(c.statuses)
		c.indexes[key] = index
		c.statuses = append(c.statuses, &modelStatus{s, n.run})
	}
	history := append([]rune(n.history), rune(index))
	slices.Sort(history)
	n.status, n.history = index, string(slices.Compact(history))
}

// prune drops the past statuses that can no longer cause a step. After the last proposal, only
// statuses with seals or new logs can.
func (c *checker) prune(w *world) {
	for i := range w.nodes {
		n := &w.nodes[i]
		n.history = strings.Map(func(index rune) rune {
			s := c.statuses[index]
			for j := range w.nodes {
				peer := c.statuses[w.nodes[j].status]
				invites := s.Founding && (w.left.lostDisks > 0 || s.ballot().Compare(peer.ballot()) > 0)
				answers := peer.Founding && s.ballot() == peer.ballot()
				offers := s.Runs() && (w.left.lostDisks > 0 || peer.CanJoin(s.Log) && peer.Log.Ballot != s.Log.Ballot)
				causesStep := invites || s.run == n.run && (answers || offers)
				if j != i && causesStep {
					return index
				}
			}
			return -1
		}, n.history)
	}
}

func (c *checker) visit(w world) {
	if w.left.proposals == 0 {
		w.left.crashes = 0
		c.prune(&w)
	}
	if _, seen := c.parents[w]; !seen {
		c.parents[w] = c.at
		c.queue = append(c.queue, w)
	}
}

func (c *checker) fail(why string) {
	var trace []string
	for at := c.at; at > 0; at = c.parents[c.queue[at]] {
		w := &c.queue[at]
		trace = append(trace, fmt.Sprintf("%v\n%v\n%v\n", c.status(w, 0), c.status(w, 1), c.status(w, 2)))
	}
	slices.Reverse(trace)
	c.t.Fatalf("%s, after:\n%s", why, strings.Join(trace, "\n"))
}

func writerOf(i int, run uint8) uint64 { return uint64(10*(i+1)) + uint64(run) }

// stepsOf returns the steps that node i may take when it sees the statuses with the indexes in
// seen. Index 0 means that a node is unreachable.
func (c *checker) stepsOf(i int, seen [3]int) []Step {
	key := [4]int{seen[0], seen[1], seen[2], i}
	if steps, ok := c.steps[key]; ok {
		return steps
	}
	v := View{Eligible: true}
	for j, index := range seen {
		m := Member{Name: modelNames[j], Votes: true}
		if s := c.statuses[index]; s != nil {
			status := s.Status
			status.Led = status.Runs()
			m.Status, m.Writer = &status, writerOf(j, s.run)
		}
		v.Members = append(v.Members, m)
	}
	v.Self = v.Members[i]
	steps := []Step{v.Next()}
	if !v.Self.Status.Founding && v.survey(Member.isReachable).isQuorum() {
		steps = append(steps, Step{Action: Propose, Log: v.proposal()})
	}
	c.steps[key] = steps
	return steps
}

func (c *checker) take(w world, i int, step Step) {
	s := c.status(&w, i)
	switch step.Action {
	case Rest:
		return
	case Propose:
		if w.left.proposals == 0 || w.left.proposals == c.budget.proposals && i != 1 { // by symmetry, only b needs to make the first proposal
			return
		}
		w.left.proposals--
		s.Accept(step.Log)
	case Seal:
		s.Accept(step.Log)
	case Abandon:
		if w.left.proposals == 0 { // without further proposals, abandoning is equivalent to doing nothing
			return
		}
	case Merge, Join:
		if !w.collect(i, step) {
			return
		}
		s.Join(step.Log, s.Self.ID+100)
		s = Status{Saved: s.Saved}
	}
	s.Founding = step.Action == Propose
	c.set(&w, i, s)
	c.visit(w)
}

// collect copies state, and returns false if a source has lost its disk since the status that the
// step relies on.
func (w *world) collect(i int, step Step) bool {
	for _, m := range step.Latest {
		n := &w.nodes[slices.Index(modelNames[:], m.Name)]
		n.state |= n.entries
	}
	for _, m := range step.Sources {
		j := slices.Index(modelNames[:], m.Name)
		if m.Writer != writerOf(j, w.nodes[j].run) {
			return false
		}
		w.nodes[i].state |= w.nodes[j].state
	}
	w.nodes[i].entries = 0
	if step.Action == Merge {
		l := &w.logs[slices.Index(w.logs[:], modelLog{})]
		l.ballot, l.initial = step.Log.Ballot, w.nodes[i].state
		for _, v := range step.Log.Voters {
			l.voters[slices.Index(modelNames[:], v.Name)] = v.ID
		}
	}
	return true
}

func (l modelLog) config() (voters []Voter) {
	for i, id := range l.voters {
		if id != 0 {
			voters = append(voters, Voter{modelNames[i], id})
		}
	}
	return voters
}

func (c *checker) runs(w *world, i, log int) bool {
	s := c.status(w, i)
	return s.Runs() && s.Log.Ballot == w.logs[log].ballot
}

// useLog commits a decision, or a change of voters, on some nodes. A log always has two voters or
// three, so any two are a majority.
func (c *checker) useLog(w world, log int, nodes []int) {
	l, own := w.logs[log], decisions(1<<log)
	for _, i := range nodes {
		if !c.runs(&w, i, log) || c.status(&w, i).Self.ID != l.voters[i] {
			return
		}
	}
	if w.decided&^own&^l.initial != 0 {
		c.fail(fmt.Sprintf("the log %v can decide without the decision of another one", l.ballot))
	}
	if w.decided&own == 0 {
		next := w
		next.decided |= own
		c.replaced = c.replaced || w.decided != 0
		c.commit(next, log, nodes)
	}
	if w.left.changes == 0 {
		return
	}
	w.left.changes--
	third := 3 - nodes[0] - nodes[1]
	switch {
	case l.voters[third] != 0:
		w.logs[log].voters[third] = 0
	case c.runs(&w, third, log):
		w.logs[log].voters[third] = c.status(&w, third).Self.ID
	default:
		return
	}
	c.commit(w, log, nodes)
}

func (c *checker) commit(w world, log int, nodes []int) {
	l := &w.logs[log]
	l.index++
	for _, i := range nodes {
		s := c.status(&w, i)
		s.Last.Index, s.Configs, s.Log.Used = uint64(l.index), [][]Voter{l.config()}, true
		w.nodes[i].history = strings.ReplaceAll(w.nodes[i].history, string(rune(w.nodes[i].status)), "") // only a sealed position matters
		w.nodes[i].entries = w.decided & (1 << log)
		c.set(&w, i, s)
	}
	c.visit(w)
}

func (c *checker) injectFaults(w world, i int) {
	s := c.status(&w, i)
	if s.Founding && w.left.crashes > 0 { // a crash loses only Founding, because all other state is durable
		next := w
		next.left.crashes--
		s.Founding = false
		c.set(&next, i, s)
		c.visit(next)
	}
	if w.left.lostDisks > 0 {
		w.left.lostDisks--
		w.nodes[i] = modelNode{history: w.nodes[i].history, run: w.nodes[i].run + 1}
		c.set(&w, i, Status{Saved: Saved{Self: Voter{modelNames[i], writerOf(i, w.nodes[i].run)}}})
		c.visit(w)
	}
}

func (c *checker) expand(w world) {
	for i := range 3 {
		j, k := (i+1)%3, (i+2)%3
		var seen [3]int
		seen[i] = w.nodes[i].status
		for _, first := range "\x00" + w.nodes[j].history {
			for _, second := range "\x00" + w.nodes[k].history {
				seen[j], seen[k] = int(first), int(second)
				for _, step := range c.stepsOf(i, seen) {
					c.take(w, i, step)
				}
			}
		}
		c.injectFaults(w, i)
		for log := range w.logs {
			c.useLog(w, log, []int{j, k})
		}
	}
}

func explore(t *testing.T, founded bool, b budget) {
	c := &checker{t: t, budget: b, statuses: []*modelStatus{nil}, indexes: map[string]int{}, steps: map[[4]int][]Step{}, parents: map[world]int{}}
	w := world{left: b}
	var first Log
	if founded {
		w.logs[0] = modelLog{ballot: Ballot{1, 1}, voters: [3]uint64{10, 20, 30}}
		first = Log{Ballot: Ballot{1, 1}, Origins: []uint64{1}, Voters: w.logs[0].config(), Used: true}
	}
	for i, name := range modelNames {
		c.set(&w, i, Status{Saved: Saved{Self: Voter{name, writerOf(i, 0)}, Log: first}})
	}
	for c.visit(w); c.at < len(c.queue); c.at++ {
		c.expand(c.queue[c.at])
	}
	if !c.replaced || len(c.statuses) >= 0xD800 {
		t.Errorf("no log has replaced another one, or %d statuses do not fit into runes", len(c.statuses))
	}
	t.Logf("%d states", len(c.queue))
}

// OPENCLAW_LONG=1 allows more faults in one run.
func TestNoLogDecidesWithoutTheDecisionsOfAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		founded, long bool
		budget        budget
	}{
		"first start":  {budget: budget{proposals: 2, crashes: 1, lostDisks: 1}},
		"two founders": {founded: true, budget: budget{proposals: 2, crashes: 1}},
		"changes":      {founded: true, budget: budget{proposals: 1, lostDisks: 1, changes: 2}},
		"a lost seal":  {founded: true, long: true, budget: budget{proposals: 2, lostDisks: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.long && os.Getenv("OPENCLAW_LONG") == "" {
				t.Skip("it explores many more states; set OPENCLAW_LONG=1")
			}
			explore(t, tc.founded, tc.budget)
		})
	}
}
