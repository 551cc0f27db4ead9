package sim_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// slowDisk changes the time of a node's syncs from 300 ms to final, evenly over the duration ramp.
// It returns a function that reports whether ten seconds have passed since a sync first took over a
// second, or since the change if no sync does.
func (c *strictCluster) slowDisk(m *sim.Machine, final, ramp time.Duration) (settled func() bool) {
	const initial = 300 * time.Millisecond
	var mu sync.Mutex
	began := c.Now()
	firstSlow := began
	if final > time.Second {
		firstSlow = time.Hour
	}
	m.Node.LogStore().SetSync(func(*os.File) error {
		d := final
		if passed := c.Now() - began; passed < ramp {
			d = initial + time.Duration(float64(final-initial)*float64(passed)/float64(ramp))
		}
		if d > time.Second {
			mu.Lock()
			firstSlow = min(firstSlow, c.Now()+time.Second)
			mu.Unlock()
		}
		time.Sleep(d)
		return nil
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		return c.Now() >= firstSlow+10*time.Second
	}
}

// takeEverywhere sends a take for a new key to each running node at the given interval. It fails
// the test if one is denied while required returns true.
func (c *strictCluster) takeEverywhere(d, every time.Duration, required func(*sim.Machine) bool) {
	for end := c.Now() + d; c.Now() < end; c.sleep(every) {
		for _, m := range c.Up() {
			c.probes++
			n, key, at, isRequired := m.Node, fmt.Sprint("probe-", c.probes), c.Now(), required(m)
			c.clients.Go(func() {
				if !c.take(n, "offer", key, 1).Allowed && isRequired {
					c.t.Errorf("%s has denied the take from %v", m.Name, at)
				}
			})
		}
	}
}

func (c *strictCluster) wantDisk(of *sim.Machine, want string) {
	c.t.Helper()
	for _, m := range c.Up() {
		for _, member := range m.Node.Cluster().Members {
			if member.Node == of.Name && member.Disk != want || member.Node != of.Name && member.Disk != "" {
				c.t.Errorf("%s reports the disk of %s as %q", m.Name, member.Node, member.Disk)
			}
		}
	}
}

func TestHealthyNodesDecideBesideASlowDisk(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		role                      int
		final, ramp, delay, every time.Duration
	}{
		{0, 300 * ms, 0, ms, 250 * ms}, {0, 950 * ms, 0, 40 * ms, 250 * ms}, {0, 1100 * ms, 0, 150 * ms, 250 * ms}, {0, 1300 * ms, 0, 150 * ms, 250 * ms},
		{0, 1700 * ms, 0, ms, 250 * ms}, {0, 3500 * ms, 0, 40 * ms, 250 * ms}, {0, 8000 * ms, 0, ms, 250 * ms},
		{0, 1700 * ms, 20 * time.Second, 40 * ms, 250 * ms}, {0, 3500 * ms, 20 * time.Second, ms, 250 * ms}, {0, 8000 * ms, 3 * time.Second, 150 * ms, 250 * ms},
		{0, 8000 * ms, 20 * time.Second, 40 * ms, 250 * ms}, {0, 8000 * ms, 20 * time.Second, ms, 7 * time.Second},
		{1, 1700 * ms, 0, 40 * ms, 250 * ms}, {1, 8000 * ms, 20 * time.Second, ms, 250 * ms},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
				c.Net.Default(memnet.Link{Delay: tc.delay})
				c.sleep(3 * time.Second)
				slow := c.roles()[tc.role]
				settled := c.slowDisk(slow, tc.final, tc.ramp)
				c.takeEverywhere(tc.ramp+30*time.Second, tc.every, func(m *sim.Machine) bool { return m != slow && settled() })
			})
		})
	}
}

func TestNoRequestWaitsForTheSlowDiskOfAFollower(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		c.retune = func(cfg *config.Config) { cfg.NoVote = true }
		c.start(c.Add("r"))
		c.recover()
		for _, slow := range c.roles()[1:3] { // one of them relays for the non-voter
			settled := c.slowDisk(slow, 1900*time.Millisecond, 0)
			c.takeEverywhere(20*time.Second, 250*time.Millisecond, func(*sim.Machine) bool { return settled() })
			c.wantDisk(slow, "slow")
			setSyncTime(slow, 0)
			c.takeEverywhere(15*time.Second, 250*time.Millisecond, func(*sim.Machine) bool { return true })
			c.wantDisk(slow, "")
		}
	})
}

func TestEveryNodeReportsAVoterWithAFullDisk(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		full := c.roles()[1]
		full.Node.LogStore().SetSync(func(*os.File) error { return os.ErrInvalid })
		c.takeEverywhere(3*time.Second, time.Second, func(*sim.Machine) bool { return false })
		c.wantDisk(full, "failing")
		setSyncTime(full, 0)
		c.sleep(5 * time.Second)
		c.wantDisk(full, "")
	})
}

func TestEquallySlowDisksKeepTheirLeader(t *testing.T) {
	for _, typical := range []time.Duration{900 * time.Millisecond, 1500 * time.Millisecond, 4 * time.Second} {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			for _, m := range c.Machines {
				m.Node.LogStore().SetSync(func(*os.File) error {
					time.Sleep(typical*3/4 + rand.N(typical/2))
					return nil
				})
			}
			none := func(*sim.Machine) bool { return false }
			c.takeEverywhere(time.Minute, time.Second, none) // at first, a disk that has suddenly become very slow counts as hung
			leader := c.roles()[0]
			for range 40 {
				c.takeEverywhere(2*time.Second, time.Second, none)
				if leads, _ := leader.Node.Coordinates(); !leads {
					t.Fatalf("with syncs of %v, %s no longer leads at %v", typical, leader.Name, c.Now())
				}
			}
		})
	}
}
