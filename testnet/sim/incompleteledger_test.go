package sim_test

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/sim"
)

// copies is the ledger of TestIncompleteHasOneMeaning: which customers exist, and on whose disks.
type copies struct {
	entries     []*written
	startedAt   map[*sim.Machine]time.Duration
	completedAt map[*sim.Machine]time.Duration // the first export since the disk was empty
	lockedOut   []string
}

// written is one customer's plan and usage.
type written struct {
	key     string
	at      time.Duration
	holders map[*sim.Machine]bool // the disks that surely have it
	isLost  bool                  // no disk and no store has it
	// isOutvoted is set if a disk that had it was lost, while another holds an older complete copy. The
	// nodes without it can then be a majority, and cannot know that the remaining one has more.
	isOutvoted bool
}

func newCopies() copies {
	return copies{startedAt: map[*sim.Machine]time.Duration{}, completedAt: map[*sim.Machine]time.Duration{}}
}

func (c *copies) noteStart(m *sim.Machine, at time.Duration) { c.startedAt[m] = at }

func (c *copies) noteWrite(key string, at time.Duration, holders []*sim.Machine) {
	c.entries = append(c.entries, &written{key: key, at: at, holders: map[*sim.Machine]bool{holders[0]: true, holders[1]: true}})
}

func (c *copies) noteWipe(wiped, all []*sim.Machine, hasStore bool) {
	for _, m := range wiped {
		delete(c.completedAt, m)
	}
	for _, w := range c.entries {
		had := len(w.holders)
		maps.DeleteFunc(w.holders, func(m *sim.Machine, _ bool) bool { return slices.Contains(wiped, m) })
		hasOlderCopy := func(m *sim.Machine) bool { return c.completedAt[m] != 0 && !w.holders[m] }
		isReduced := len(w.holders) < had
		w.isOutvoted = (w.isOutvoted || isReduced) && slices.ContainsFunc(all, hasOlderCopy)
		w.isLost = w.isLost || len(w.holders) == 0 && !hasStore
	}
}

// noteRestore takes the usage export of the node whose backup was restored.
func (c *copies) noteRestore(export string) {
	for _, w := range c.entries {
		w.isLost = w.isLost && !hasCustomer(export, w.key)
	}
}

// hasSaved reports whether a machine's disk surely has a complete copy.
func (c *copies) hasSaved(m *sim.Machine, now time.Duration) bool {
	return m.Node != nil && c.completedAt[m] != 0 && now-max(c.completedAt[m], c.startedAt[m]) > 3*gapSnapshots
}

func hasCustomer(export, key string) bool { return strings.Contains(export, `"`+key+`"`) }

// rows returns a node's usage export, whether or not it is complete.
func (s *sources) rows(m *sim.Machine) string {
	return s.operator(m, "GET", "/-/usage?limit=quota&partial=true", "").Body.String()
}

// isComplete reports whether a node has read all its sources. Its export may still lack the latest
// changes of a member, or a store for which its disk stands in.
func (s *sources) isComplete(m *sim.Machine) bool {
	isComplete, _ := s.checkExport(m)
	return isComplete
}

func (s *sources) exportsAll(m *sim.Machine) bool {
	_, exports := s.checkExport(m)
	return exports
}

// checkExport asks a node for an export, and checks it and the node's findings against the ledger.
func (s *sources) checkExport(m *sim.Machine) (isComplete, exports bool) {
	synctest.Wait()
	findings := func() string { return s.operator(m, "GET", "/v1/cluster", "").Body.String() }
	cluster := findings()
	isReported := strings.Contains(cluster, `"data_incomplete"`)
	isReady, _ := m.Node.Ready()
	asked := s.Now()
	w := s.operator(m, "GET", "/-/usage?limit=quota&partial=true", "")
	lacks := strings.Join(map[string][]string(w.Header())[api.HeaderPartial], "")
	exports = w.Code == http.StatusOK && lacks == ""
	if isReported && exports && s.Now() == asked { // a loading node delays its response
		s.t.Fatalf("two meanings: at %v, %s exports %s; its findings: %s", s.Now(), m.Name, w.Body, cluster)
	}
	hasNoFinding := !isReported && !strings.Contains(findings(), `"data_incomplete"`)
	hasLoaded := w.Code == http.StatusOK && (isReady || strings.Contains(lacks, "latest changes"))
	if isComplete = exports || hasNoFinding && hasLoaded; !isComplete {
		return false, false
	}
	if s.completedAt[m] == 0 {
		s.completedAt[m] = s.Now()
	}
	for _, e := range s.entries {
		isDue := (exports || e.at <= s.startedAt[m]) && !e.isLost && !e.isOutvoted
		if isDue && !hasCustomer(w.Body.String(), e.key) {
			s.t.Fatalf("partial export: at %v, %s exports without %s, and lacks %q: %s", s.Now(), m.Name, e.key, lacks, w.Body)
		}
	}
	return true, exports
}

// watch lets time pass, and checks every running node once a second.
func (s *sources) watch(d time.Duration) {
	for end := s.Now() + d; s.Now() < end; time.Sleep(time.Second) {
		for _, m := range s.runningNodes() {
			s.isComplete(m)
		}
	}
}

func (s *sources) awaitExports(machines []*sim.Machine, within time.Duration) {
	s.await(s.exportsAll, machines, within)
}

func (s *sources) await(holds func(*sim.Machine) bool, machines []*sim.Machine, within time.Duration) {
	deadline := s.Now() + within
	for _, m := range machines {
		for !holds(m) {
			if s.Now() > deadline {
				s.t.Fatalf("no export: at %v, %s returns %s", s.Now(), m.Name, s.operator(m, "GET", "/-/usage?limit=quota", "").Body)
			}
			s.watch(time.Second)
		}
	}
}

// provokeLockout exceeds the default rate of a paying customer on an incomplete node.
func (s *sources) provokeLockout() {
	for _, m := range s.runningNodes() {
		e := oneOf(s.strictCluster, s.entries...)
		if s.isComplete(m) || e.isLost || slices.Contains(s.lockedOut, e.key) {
			continue
		}
		began := s.Now()
		for i := 0; i < 4 && s.Now() == began; i++ {
			if _, isLocked := s.takeOne(m, "rate", e.key); isLocked && s.Now() == began {
				s.note("%s locks %s out", m.Name, e.key)
				s.lockedOut = append(s.lockedOut, e.key)
				break
			}
		}
	}
}

// checkEverythingArrived checks that each node has every customer that was not lost, and has ended
// their lockouts.
func (s *sources) checkEverythingArrived() {
	deadline := s.Now() + 6*time.Minute // a node with a copy leaves the rest of a store to the next reconciliation
	for _, m := range s.runningNodes() {
		for _, e := range s.entries {
			for !e.isLost {
				has, isLocked := hasCustomer(s.rows(m), e.key) && s.knows(m, customerKind{name: "larger"}, e.key), false
				if has {
					_, isLocked = s.takeOne(m, "rate", e.key)
				}
				if has && !isLocked {
					break
				}
				if s.Now() > deadline {
					s.t.Fatalf("%s has %s: %v; locked out: %v", m.Name, e.key, has, isLocked)
				}
				s.watch(time.Second)
			}
		}
	}
}
