package sim_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// With default settings, a payment or a change to an account that was acknowledged survives the loss
// of any one node of three, and a crash loses at most a second of usage. No edit destroys them unless
// it says so by name. An export that succeeds is whole, and a backup says what it lacks.
//
// Each history has three faults, which begin while a request is in flight. The nodes read a file that
// has only the limits and the join list. A fifth of the histories have a single node, and half have a
// shared store.
func TestWhatWasAcknowledgedSurvives(t *testing.T) {
	seeds.Run(t, 60, func(t *testing.T, seed uint64) {
		playBusiness(t, seed, func(b *business) {
			faults := []func(){b.crashAll, b.crashAll, b.editDestructively, b.editWithAStaleName}
			if len(b.Machines) > 1 {
				faults = append(faults, b.editDestructively, b.loseOne, b.loseOne, b.cutOne, b.cutOne, b.cutOne, b.stopInTurn, b.returnLate)
			}
			b.open()
			for range 3 {
				b.work(4)
				oneOf(b.strictCluster, faults...)()
				b.repair()
			}
		})
	})
}

// limits returns the intended config.
func (b *business) limits() string { return fmt.Sprintf(businessYAML, 1+b.zone) }

const businessYAML = `
cluster: sim
keys: {org: {header: X-Org}, team: {header: X-Team}}
limits:
  - {name: usage, key: org, capacity: 1000000000, window: lifetime}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: daily, key: org, capacity: 1000, window: day}
  - {name: spare, key: org, capacity: 1000, window: day, time_zone: Etc/GMT+%d}
  - {name: burst, key: org, capacity: 10, refill_rate: 1}
plans:
  pro: {daily: 5000}
`

// business is a cluster with default settings, its operator, and callers who keep books.
type business struct {
	*ledger
	books
	delay     time.Duration // of each link
	file      string        // the path of the config, which all nodes share
	version   int
	zone      int // grows with each intended edit of the quota "spare"
	wallAhead time.Duration

	favorite  *sim.Machine // gets half of the requests; may be nil
	interrupt func()       // runs while the next request is in flight; may be nil
	mustServe bool         // a majority is connected, so that changes must succeed
}

func playBusiness(t *testing.T, seed uint64, story func(*business)) {
	c := &strictCluster{}
	c.seed(seed, 0xacc)
	b := &business{ledger: &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}}
	b.file = filepath.Join(nodetest.Disk(t), "edge.yaml")
	b.delay = oneOf[time.Duration](c, 1, 20, 120) * time.Millisecond
	if seed%2 == 0 {
		c.store = newSharedStore()
	}
	play(t, sim.Config{Seed: seed, Tune: b.configure}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		defer func() {
			c.clients.Wait()
			t.Logf("links of %v, store: %v\n%s\n%s", b.delay, c.store != nil, strings.Join(b.log, "\n"), strings.Join(standing(cluster), "\n"))
		}()
		c.Net.Default(delay(b.delay))
		b.Add("a")
		if seed%5 != 0 {
			b.Add("b")
			b.Add("c")
		}
		b.save(b.limits())
		b.repair()
		story(b)
	})
}

// configure replaces the simulator's settings with those of the file.
func (b *business) configure(cfg *config.Config) error {
	file, _, err := config.Read(b.file)
	if err != nil {
		return err
	}
	file.Node, file.Region, file.Gossip, file.DataDir = cfg.Node, cfg.Region, cfg.Gossip, cfg.DataDir
	file.NoListen, file.Transport, file.Logger = true, cfg.Transport, cfg.Logger
	file.Insecure = true
	file.File = "" // watching it would stop the clock
	file.Voters = max(1, file.WantedVoters())
	file.WallAhead = b.wallAhead
	*cfg = file
	if b.store == nil {
		return nil
	}
	own, err := disk.Open("disk", cfg.DataFile("snapshots"))
	cfg.Stores = &config.Stores{Primary: b.store, Shared: true, Disk: own}
	return err
}

// save writes the config with the next version.
func (b *business) save(yaml string) {
	b.version++
	yaml += fmt.Sprintf("version: %d\n", b.version)
	if len(b.Machines) > 1 {
		yaml += fmt.Sprintf("gossip: {join: [%s]}\n", strings.Join(addresses(b.Machines), ", "))
	}
	must(b.t, os.WriteFile(b.file, []byte(yaml), 0o600))
}

func (b *business) runningNodes() []*sim.Machine {
	return slices.DeleteFunc(slices.Clone(b.Machines), func(m *sim.Machine) bool { return m.Node == nil })
}

func (b *business) anyMachine() *sim.Machine { return oneOf(b.strictCluster, b.Machines...) }

func (b *business) boot(machines ...*sim.Machine) {
	for _, m := range machines {
		if m.Node == nil {
			b.start(m)
			time.Sleep(time.Millisecond) // a real node does not listen before Run
		}
	}
}

// crash kills a node or cuts its power. Only its last second of usage may be lost.
func (b *business) crash(m *sim.Machine) {
	b.doubtUsage(m, b.Now()-time.Second)
	oneOf(b.strictCluster, b.kill, b.cutPower)(m)
}

// destroy loses a node with its disk. It has passed on the usage from before the given time.
func (b *business) destroy(m *sim.Machine, connectedUntil time.Duration) {
	b.doubtUsage(m, connectedUntil-time.Second)
	b.kill(m)
	b.note("%s loses its disk", m.Name)
	m.Wipe()
}

// strike injects a fault while a request is in flight, often to the given node.
func (b *business) strike(m *sim.Machine, fault func()) {
	b.favorite = m
	b.work(3)
	for b.interrupt = fault; b.interrupt != nil; {
		b.work(1)
	}
}

func (b *business) crashAll() {
	b.strike(b.anyMachine(), func() {
		for _, m := range b.Machines {
			b.crash(m)
		}
	})
	for _, m := range b.shuffledMachines() {
		b.boot(m)
		b.pause(4 * time.Second)
		b.work(2)
	}
}

func (b *business) shuffledMachines() []*sim.Machine {
	all := slices.Clone(b.Machines)
	b.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// loseOne ends one node of three, and the others go on serving.
func (b *business) loseOne() {
	m := b.anyMachine()
	b.mustServe = true
	b.strike(m, oneOf(b.strictCluster, func() { b.crash(m) }, func() { b.destroy(m, b.Now()) }, func() { b.shutDown(m) }))
	b.work(6)
	b.boot(m)
	b.work(3)
}

func (b *business) shutDown(m *sim.Machine) {
	b.mu.Lock()
	b.killed = append(b.killed, m.Node) // its listener closes
	b.mu.Unlock()
	b.stop(m)
}

// cutOne uses a node that is cut off, both before and after it has noticed that. The node may then
// crash, or be lost.
func (b *business) cutOne() {
	m := b.anyMachine()
	var since time.Duration
	b.strike(m, func() {
		since = b.Now()
		b.isolate(m)
	})
	b.work(3)
	time.Sleep(oneOf[time.Duration](b.strictCluster, 0, 2, 12) * time.Second)
	b.work(5)
	oneOf(b.strictCluster, func() {}, func() {}, func() { b.crash(m) }, func() { b.destroy(m, since) }, func() { b.destroy(m, since) })()
	b.note("heal")
	b.HealAll()
	for range 8 {
		b.export(oneOf(b.strictCluster, b.runningNodes()...))
		b.pause(time.Second)
	}
}

// stopInTurn stops all nodes under traffic, and starts the two that have missed the most.
func (b *business) stopInTurn() {
	all := b.shuffledMachines()
	for _, m := range all {
		b.take(m)
		b.shutDown(m)
	}
	b.boot(all[:2]...)
	for range 4 {
		b.pause(8 * time.Second)
		b.export(oneOf(b.strictCluster, all[:2]...))
	}
}

// returnLate starts a member after the others have forgotten why some customers are gone. They
// restart with their clocks set ahead, because 40 days take too long even in virtual time.
func (b *business) returnLate() {
	all := b.shuffledMachines()
	late, others := all[0], all[1:]
	b.setPlan()
	b.setPlan()
	time.Sleep(3 * time.Second)
	oneOf(b.strictCluster, b.shutDown, b.crash)(late)
	b.mustServe = true
	b.removePlan()
	b.erase()
	b.mustServe = false
	for _, m := range others {
		b.shutDown(m)
	}
	b.note("40 days pass")
	b.wallAhead += 40 * 24 * time.Hour
	b.boot(others...)
	time.Sleep(90 * time.Second)
	b.boot(late)
}

// destructiveEdits are pairs of old and new text. Each would clear usage, credits or plans.
var destructiveEdits = [][2]string{
	{"name: usage", "name: requests"},
	{"name: credits", "name: prepaid"},
	{"usage, key: org", "usage, key: team"},
	{"credits, key: org", "credits, key: [org, team]"},
	{"1000000000, window: lifetime", "1000000000, window: month"},
	{"0, window: lifetime}\n  - {name: daily", "0, window: month}\n  - {name: daily"},
	{"  - {name: credits, key: org, capacity: 0, window: lifetime}\n", ""},
	{"{header: X-Org}", "{header: X-Org, hash: true}"},
}

func (b *business) editDestructively() {
	edit := oneOf(b.strictCluster, destructiveEdits...)
	b.note("edit %q", edit)
	b.slip(strings.Replace(b.limits(), edit[0], edit[1], 1))
	b.apply(b.limits())
}

// editWithAStaleName discards the usage of a quota on purpose. The name then stays in the file, and
// must not excuse the next edit.
func (b *business) editWithAStaleName() {
	const discard = "discard: [spare]\n"
	b.zone++
	b.apply(b.limits() + discard)
	key := fmt.Sprint("k", b.zone)
	if r := b.send(b.anyMachine(), "POST", "/v1/take/spare/"+key, ""); r.status != http.StatusOK {
		b.t.Fatalf("no service: a take returns %d %s", r.status, r.body)
	}
	time.Sleep(2 * time.Second)

	b.slip(strings.Replace(b.limits(), "Etc/GMT+", "Etc/GMT-", 1) + discard)
	for _, m := range b.Machines {
		var bucket struct{ Used float64 }
		b.read(m, "/v1/buckets/spare/"+key, &bucket)
		if bucket.Used != 1 {
			b.t.Fatalf("wrong usage: %s has %v of the spare quota", m.Name, bucket.Used)
		}
	}
	b.apply(b.limits())
}

// slip saves a file that would destroy data, and gets it to the nodes in some way. The books must
// hold meanwhile.
func (b *business) slip(yaml string) {
	b.save(yaml)
	m := b.anyMachine()
	ways := []func(){func() { b.note("%s reloads: %v", m.Name, b.reload(m)) }, func() { b.shutDown(m) }, b.crashAll}
	if len(b.Machines) > 1 {
		ways = append(ways, func() { b.destroy(m, b.Now()) })
	}
	oneOf(b.strictCluster, ways...)()
	b.repair()
	time.Sleep(10 * time.Second) // for the verdict on a file that a node has started with
	b.work(3)
	b.repair()
}

// apply saves a file that all nodes must accept. It also renames the token bucket, which is free.
func (b *business) apply(yaml string) {
	b.save(strings.Replace(yaml, "name: burst", fmt.Sprint("name: burst", b.version), 1))
	for _, m := range b.Machines {
		if err := b.reload(m); err != nil {
			b.t.Fatalf("no service: %s rejects a harmless edit: %v", m.Name, err)
		}
	}
	time.Sleep(2 * time.Second)
}

// repair ends all faults. Callers then repeat what has failed, and every node must agree with the
// books, without any help from the operator.
func (b *business) repair() {
	b.favorite = nil
	b.HealAll()
	b.boot(b.Machines...)
	deadline := b.Now() + 2*time.Minute
	for _, m := range b.Machines {
		for !b.export(m) {
			if b.Now() > deadline {
				b.t.Fatalf("no service: %s does not export", m.Name)
			}
			time.Sleep(2 * time.Second)
		}
	}
	b.mustServe = true
	for len(b.pending) > 0 {
		repeat := b.pending[0]
		b.pending = b.pending[1:]
		repeat()
	}
	b.mustServe = false
	time.Sleep(temporary + 2*time.Second)
	for _, m := range b.Machines {
		b.auditAccounts(m)
	}
}

func (b *business) reload(m *sim.Machine) error {
	_, err := m.Node.ReloadFrom(b.file, false)
	return err
}
