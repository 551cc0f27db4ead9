package sim_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

const strictClockYAML = strictYAML + `  - {name: login, key: user, capacity: 1, refill_rate: 1, lockout: 10m, strict: true}
  - {name: short, key: user, capacity: 5, window: 10s, strict: true}
`

// While a leader runs, only the passage of time advances the strict clock, whatever the disk, the
// store or the wall clock of a starting node says. That also holds once that node leads.
func TestNoStartAdvancesTheStrictClock(t *testing.T) {
	seeds.Run(t, 30, func(t *testing.T, seed uint64) {
		c := &strictCluster{snapshots: true}
		if seed%3 == 0 {
			c.store = newSharedStore()
		}
		playStrictWith(t, c, seed, 3+int(seed/3%2), strictClockYAML, func(c *strictCluster) {
			if c.store != nil {
				c.replaceAllDuringAStoreOutage()
			}
			oldDisks := c.copyDisks()
			startWithOldDisk := func() *sim.Machine { return c.startWithOldDisk(oldDisks) }
			for range 2 {
				c.take(c.victim().Node, "login", "ann", 1) // the second starts the lockout
			}
			began, readings := c.Now(), c.strictReadings(c.roles()[0])
			c.loaded = true
			for range 3 {
				m := oneOf(c, c.startWithWrongWallClock, startWithOldDisk, c.startNewNode)()
				c.recover()
				if leader := c.roles()[0]; oneOf(c, true, false) && leader != m {
					c.stop(leader)
					c.start(leader)
					c.recover()
				}
				c.eraseSomebody()
				c.wantStrictClock(readings, began)
			}
			c.wantRefill()
		})
	})
}

func (c *strictCluster) strictReadings(m *sim.Machine) [2]time.Duration {
	return [2]time.Duration{time.Duration(m.Node.Find("rate").Reading()), time.Duration(m.Node.Find("short").Reading())}
}

// wantStrictClock compares each node's clock, and that of a short window, with the time that has
// passed since the leader had these readings.
func (c *strictCluster) wantStrictClock(before [2]time.Duration, at time.Duration) {
	const tick, window = 50 * time.Millisecond, 10 * time.Second
	for _, m := range c.roles() {
		now := c.strictReadings(m)
		if gained := now[0] - before[0] - (c.Now() - at); gained > tick || gained < -4*tick {
			c.t.Fatalf("exceeded: the strict clock of %s has gained %v\n%q", m.Name, gained, c.log)
		}
		if ahead := now[1] - now[0]; ahead.Abs() > 2*window {
			c.t.Fatalf("exceeded: the short window of %s is %v ahead of its clock\n%q", m.Name, ahead, c.log)
		}
		if c.Now()-at < 10*time.Minute && c.take(m.Node, "login", "ann", 1).Allowed {
			c.t.Fatalf("exceeded: the lockout has ended on %s after %v\n%q", m.Name, c.Now()-at, c.log)
		}
	}
}

// eraseSomebody sends a tombstone, which carries readings of the ordinary clocks to strict limits.
func (c *strictCluster) eraseSomebody() {
	c.sleep(4 * time.Second) // the ordinary clocks count a downtime after a lease
	operator := &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}
	operator.operate(c.victim(), http.MethodPost, "/-/erase/user=bob", nil)
	c.sleep(time.Second)
}

// replaceAllDuringAStoreOutage lets the new nodes meet before they can read the store. The strict
// clock must count the downtime all the same, and a later node must not count it again.
func (c *strictCluster) replaceAllDuringAStoreOutage() {
	began, before := c.Now(), c.strictReadings(c.roles()[0])[0]
	var pods []*sim.Machine
	for range c.endAll(c.Stop, true) {
		pods = append(pods, c.Add("r"))
	}
	c.store.down.Store(true)
	c.sleep(oneOf[time.Duration](c, 5, 40) * time.Second)
	for _, m := range pods {
		c.startWith(m, pods...)
	}
	c.sleep(5 * time.Second)
	c.store.down.Store(false)
	c.recover()
	// A second is withheld for the difference between wall clocks, and stopping nodes slow down the
	// clock that stores hold.
	if lost := c.Now() - began - (c.strictReadings(c.roles()[0])[0] - before); lost < -50*time.Millisecond || lost > 3*time.Second {
		c.t.Fatalf("stalled: the strict clock has lost %v during the downtime\n%q", lost, c.log)
	}
}

func (c *strictCluster) startNewNode() *sim.Machine {
	all, m := c.roles(), c.Add("r")
	c.startWith(m, all...)
	return m
}

func (c *strictCluster) follower() *sim.Machine { return oneOf(c, c.roles()[1:]...) }

// startWithWrongWallClock boots a node whose wall clock is ahead, often before its network is up.
// All nodes share the bubble's time, so its saved times move back instead.
func (c *strictCluster) startWithWrongWallClock() *sim.Machine {
	m, ahead := c.follower(), oneOf(c, 3*time.Second, time.Minute, 24*time.Hour)
	c.kill(m)
	c.note("the wall clock of %s is %v ahead", m.Name, ahead)
	path := filepath.Join(m.Dir(), "clock")
	text, err := os.ReadFile(path)
	must(c.t, err)
	var file struct {
		Refill   inside.SavedClock `json:"refill"`
		Sum      string            `json:"sum"`
		Manifest bool              `json:"manifest"`
	}
	must(c.t, json.Unmarshal(text, &file))
	isOnlyOne := !slices.ContainsFunc(c.Up(), hasWrongWallClock) // the median corrects one wrong clock among three
	if oneOf(c, true, false) && isOnlyOne {
		c.retune = func(cfg *config.Config) { cfg.WallAhead = ahead }
	} else { // the clock was behind when the file was saved, so the time of its peers does not expose the error
		file.Refill.SavedMS -= ahead.Milliseconds()
	}
	file.Refill.SteadyNS -= ahead.Nanoseconds()
	text, err = json.Marshal(file.Refill)
	must(c.t, err)
	file.Sum = fmt.Sprintf("%016x", xxhash.Sum64(text))
	text, err = json.Marshal(file)
	must(c.t, err)
	must(c.t, os.WriteFile(path, text, 0o600))
	if oneOf(c, true, false) {
		c.isolate(m)
	}
	c.start(m)
	c.pause(oneOf[time.Duration](c, 1, 15) * time.Second)
	return m
}

func hasWrongWallClock(m *sim.Machine) bool {
	return time.UnixMilli(int64(m.Node.Cluster().TimeMS)).After(time.Now().Add(time.Second))
}

// copyDisks returns a copy of each running machine's disk, as a snapshot of its volume has it.
func (c *strictCluster) copyDisks() map[*sim.Machine]*sim.Machine {
	synctest.Wait() // copying a disk is not atomic
	copies := map[*sim.Machine]*sim.Machine{}
	for _, m := range c.roles() {
		copies[m] = &sim.Machine{Name: m.Name}
		must(c.t, c.CopyDisk(copies[m], m))
	}
	return copies
}

// startWithOldDisk brings back a node after a while, often with an earlier copy of its disk.
func (c *strictCluster) startWithOldDisk(copies map[*sim.Machine]*sim.Machine) *sim.Machine {
	m := c.follower()
	c.kill(m)
	c.sleep(oneOf[time.Duration](c, 2, 30) * time.Second)
	if old := copies[m]; old != nil && oneOf(c, true, true, false) {
		c.note("%s gets an old copy of its disk", m.Name)
		must(c.t, c.CopyDisk(m, old))
	}
	c.start(m)
	return m
}
