package sim_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

const sourcesYAML = `
keys: {user: {header: X-User-ID}}
limits:
  - {name: quota, key: user, capacity: 5, window: lifetime}
  - {name: rate, key: user, capacity: 2, refill_rate: 1/h, lockout: 6h}
plans:
  larger: {rate: {capacity: 1000}}
`

// Exports fail, lockouts are provisional and data_incomplete is reported under one condition, which
// ends only when the missing source has been read. A node without that condition has all that was
// written before it started, and an export that succeeds has everything. Once the faults are
// repaired, every node exports without an operator.
func TestIncompleteHasOneMeaning(t *testing.T) {
	seeds.Run(t, 50, func(t *testing.T, seed uint64) {
		playSources(t, seed, func(s *sources) {
			s.write()
			for range 4 {
				oneOf(s.strictCluster, s.loseEverything, s.loseEverything, s.returnCutOff, s.returnCutOff, s.restoreWithoutAVoter,
					s.loseOneDisk, s.restartAll, s.restartAll, s.changeStore, s.toggleSidecar, s.write, s.repair)()
				s.watch(oneOf[time.Duration](s.strictCluster, 1, 8, 22) * time.Second)
				s.provokeLockout()
			}
			s.repair()
			s.checkEverythingArrived()
		})
	})
}

// sources is a cluster of three voters, and a sidecar that never votes and lacks a store.
type sources struct {
	*gap
	sidecar      *sim.Machine
	sidecarHasKV bool          // but never the fallback
	stores       []*namedStore // the primary one first
	copies
}

// namedStore is a shared store under the name of KV or Redis, with one state for all nodes.
type namedStore struct {
	storeLink
	name string
}

func (s *namedStore) Name() string { return s.name }

func playSources(t *testing.T, seed uint64, story func(*sources)) {
	file, _, err := config.Parse("", []byte(sourcesYAML))
	must(t, err)
	c := &strictCluster{voters: 3}
	c.seed(seed, 0x1c0)
	s := &sources{gap: &gap{ledger: &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}}, copies: newCopies()}
	for _, name := range [][]string{nil, {"kv", "redis"}, {"redis"}, {"kv", "redis"}}[seed%4] {
		s.stores = append(s.stores, &namedStore{storeLink: storeLink{Store: newSharedStore()}, name: name})
	}
	s.sidecarHasKV = seed%4 == 3
	play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: s.configure}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		defer func() {
			t.Logf("%d stores\n%s\n%s", len(s.stores), strings.Join(s.log, "\n"), strings.Join(standing(cluster), "\n"))
		}()
		s.members = []*sim.Machine{s.Add("r"), s.Add("r"), s.Add("r")}
		s.sidecar = s.AddNamed("sidecar", "r")
		s.repair()
		story(s)
	})
}

func (s *sources) configure(cfg *config.Config) error {
	cfg.Tick, cfg.Voters, cfg.Persist.SnapshotEvery = 100*time.Millisecond, s.voters, gapSnapshots
	cfg.Join, cfg.NoVote = addresses(s.members), cfg.Node == s.sidecar.Name
	own, err := disk.Open("disk", cfg.DataFile("snapshots"))
	cfg.Stores = &config.Stores{Primary: own}
	if len(s.stores) > 0 && (!cfg.NoVote || s.sidecarHasKV) {
		cfg.Stores = &config.Stores{Primary: s.stores[0], Shared: true, Disk: own}
	}
	if len(s.stores) > 1 && !cfg.NoVote {
		cfg.Stores.Fallback = s.stores[1]
	}
	return err
}

func (s *sources) runningNodes() []*sim.Machine {
	return slices.DeleteFunc(slices.Clone(s.Machines), func(m *sim.Machine) bool { return m.Node == nil })
}

func (s *sources) start(machines ...*sim.Machine) {
	for _, m := range machines {
		if m.Node == nil {
			s.boot(m)
			s.noteStart(m, s.Now())
		}
	}
}

func (s *sources) stop(machines ...*sim.Machine) {
	for _, m := range machines {
		if m.Node != nil {
			s.end(m)
		}
	}
}

func (s *sources) wipe(machines ...*sim.Machine) {
	for _, m := range machines {
		if m.Node != nil {
			must(s.t, s.Crash(m))
		}
		s.note("%s loses its disk", m.Name)
		m.Wipe()
	}
	s.noteWipe(machines, s.Machines, len(s.stores) > 0)
}

func (s *sources) setState(store *namedStore, state string) {
	s.note("%s %s", store.name, state)
	store.state.Store(state)
}

// changeStore makes one store fail or recover.
func (s *sources) changeStore() {
	if len(s.stores) > 0 {
		s.setState(oneOf(s.strictCluster, s.stores...), oneOf(s.strictCluster, storeUp, storeDown, storeDown))
	}
}

func (s *sources) toggleSidecar() {
	if s.sidecar.Node == nil {
		s.start(s.sidecar)
	} else {
		s.stop(s.sidecar)
	}
}

// loseEverything loses all disks. With two stores, only the fallback has the latest data. A store or
// a voter may come late, and a sidecar may join.
func (s *sources) loseEverything() {
	if len(s.stores) > 1 && oneOf(s.strictCluster, true, false) {
		s.repair()
		s.setState(s.stores[0], storeRefuses)
		s.write()
		defer s.setState(s.stores[0], storeUp)
	}
	s.wipe(s.Machines...)
	s.changeStore()
	if oneOf(s.strictCluster, true, false, false) {
		s.start(s.sidecar)
		s.watch(12 * time.Second) // it founds a cluster
	}
	s.start(s.inRandomOrder()[oneOf(s.strictCluster, 0, 0, 1):]...)
	if oneOf(s.strictCluster, true, false) {
		s.watch(oneOf[time.Duration](s.strictCluster, 0, 5) * time.Second)
		s.start(s.sidecar)
	}
}

// returnCutOff brings back a node that has missed a write, behind a partition. An empty sidecar may
// be on its side.
func (s *sources) returnCutOff() {
	s.repair()
	all := s.inRandomOrder()
	s.stop(all[0])
	s.write()
	side := all[:1:1]
	if oneOf(s.strictCluster, true, false) {
		s.wipe(s.sidecar)
		side = append(side, s.sidecar)
	}
	s.note("%v are cut off", machineNames(side))
	s.Cut(side, slices.DeleteFunc(slices.Clone(s.Machines), func(m *sim.Machine) bool { return slices.Contains(side, m) }))
	s.start(side...)
}

// restoreWithoutAVoter restores a backup on two new nodes, which must then export it.
func (s *sources) restoreWithoutAVoter() {
	s.repair()
	s.watch(2 * time.Second) // a node that has founded the cluster loads again when its peers join
	backup := s.operate(s.members[0], "GET", "/-/backup", nil)
	saved := s.rows(s.members[0])
	s.wipe(s.Machines...)
	two := s.inRandomOrder()[1:]
	s.start(two...)
	s.watch(15 * time.Second)
	s.operate(two[0], "POST", "/-/restore?merge=true", backup)
	s.noteRestore(saved)
	s.awaitExports(two, 10*time.Second)
}

func (s *sources) loseOneDisk() {
	m := oneOf(s.strictCluster, s.members...)
	s.wipe(m)
	if oneOf(s.strictCluster, true, false) {
		s.stop(oneOf(s.strictCluster, s.members...))
	}
	s.start(m)
}

// restartAll restarts the voters on their disks. If those are complete, only exports need a store.
func (s *sources) restartAll() {
	isComplete := !slices.ContainsFunc(s.members, func(m *sim.Machine) bool { return !s.hasSaved(m, s.Now()) })
	s.stop(s.members...)
	s.HealAll()
	if oneOf(s.strictCluster, true, false) {
		s.changeStore()
	}
	s.watch(oneOf[time.Duration](s.strictCluster, 0, 5) * time.Second)
	s.start(s.inRandomOrder()...)
	if isComplete {
		s.await(s.isComplete, s.members, 20*time.Second)
	}
}

// repair ends all faults, and waits until every running node exports.
func (s *sources) repair() {
	s.note("repair")
	s.HealAll()
	for _, store := range s.stores {
		store.state.Store(storeUp)
	}
	s.start(s.members...)
	s.awaitExports(s.runningNodes(), 3*time.Minute)
}

// write adds a paying customer with usage, if a complete majority and a store can take it.
func (s *sources) write() {
	writers := slices.DeleteFunc(s.runningMembers(), func(m *sim.Machine) bool { return !s.isComplete(m) })
	isWritable := func(store *namedStore) bool { return store.state.Load() == storeUp }
	if len(writers) < 2 || !s.Linked(writers[0], writers[1]) || len(s.stores) > 0 && !slices.ContainsFunc(s.stores, isWritable) {
		return
	}
	key := fmt.Sprint("customer", len(s.entries))
	s.operate(writers[0], "PUT", "/-/plans/user="+key, []byte(`{"plan":"larger"}`))
	if status, _ := s.takeOne(writers[0], "quota", key); status != http.StatusOK {
		s.t.Fatalf("the take of %s returns %d", key, status)
	}
	s.watch(2 * time.Second)
	for _, m := range writers { // a node may still be backing off from a store that has failed
		for deadline := s.Now() + 2*time.Minute; m.Node.Snapshot(s.t.Context()) != nil; s.watch(time.Second) {
			if s.Now() > deadline {
				s.t.Fatalf("%s saves no snapshot", m.Name)
			}
		}
	}
	s.noteWrite(key, s.Now(), writers[:2])
	s.note("%s is written", key)
}
