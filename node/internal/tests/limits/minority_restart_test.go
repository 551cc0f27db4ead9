package limits

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

var (
	partitionPolicies = []string{"quorum", "share", "open"}
	minorityKinds     = map[string]string{
		"minute": "window: minute", "hours": "window: 5h", "day": "window: day", "month": "window: month", "lifetime": "window: lifetime",
		"sliding": "window: 24h, sliding: true", "bucket": "refill_rate: 1/d", "calls": "in_flight: true",
	}
	lastingKinds = []string{"hours", "day", "month", "lifetime", "sliding", "bucket"}
)

// minority is the node of three that a test cuts off. Each limit is named KIND-POLICY, and has a
// capacity of 90.
type minority struct {
	*harness.Machine
	others []*harness.Machine
}

// playMinority starts a cluster in which the keys a and b have used 11 of each lasting limit. The
// story begins 20 s after midnight.
func playMinority(t *testing.T, voters int, story func(m minority)) {
	yaml := "limits:\n- {name: backed, key: org, capacity: 90, refill_rate: 1/d, backup: {capacity: 5, refill_rate: 1/d}}"
	for kind, setting := range minorityKinds {
		for _, policy := range partitionPolicies {
			yaml += fmt.Sprintf("\n- {name: %s-%s, key: org, capacity: 90, on_partition: %[2]s, %s}", kind, policy, setting)
		}
	}
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		all := harness.StartCluster(t, net, 3, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, yaml))
			c.Voters = voters
		})
		defer time.Sleep(time.Minute)
		defer harness.StopAll(all...)
		for _, key := range []string{"a", "b"} {
			all[0].MustTake("backed", key, 11)
			for _, kind := range lastingKinds {
				for _, policy := range partitionPolicies {
					all[0].MustTake(kind+"-"+policy, key, 11)
				}
			}
		}
		sleepUntilSecond(20)
		story(minority{all[2], all[:2]})
	})
}

// sleepUntilSecond sleeps until a second of the current minute.
func sleepUntilSecond(second int) {
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Duration(second) * time.Second)))
}

func (m minority) cutOff() {
	harness.Partition(m.Net, true, m.Machine, m.others...)
	time.Sleep(7 * time.Second)
}

func (m minority) launchAfter(downtime time.Duration) {
	time.Sleep(downtime)
	m.Launch()
	time.Sleep(100 * time.Millisecond)
}

// spend takes or reserves single tokens until one is denied, and returns how many it got.
func (m minority) spend(limit, key string) int {
	m.T.Helper()
	for got := range 200 {
		d, err := m.Take(limit, key, 1)
		if m.Find(limit).InFlight {
			r, failed := m.Reserve(limit, key, 1, time.Minute)
			d, err = r.Take, failed
		}
		if err != nil {
			m.T.Fatal(err)
		}
		if !d.Allowed {
			return got
		}
	}
	return 200
}

// wantSpends checks what a key gets under quorum, share and open.
func (m minority) wantSpends(kind, key string, want ...int) {
	m.T.Helper()
	for i, tokens := range want {
		name := kind + "-" + partitionPolicies[i]
		if got := m.spend(name, key); got != tokens {
			m.T.Errorf("%s allows %s %d, want %d", name, key, got, tokens)
		}
	}
}

func TestARestartInAMinorityKeepsWhatWasLeft(t *testing.T) {
	tier.Integration(t)
	for name, stop := range map[string]func(minority){
		"cut, stop":  func(m minority) { m.cutOff(); m.Stop() },
		"cut, crash": func(m minority) { m.cutOff(); m.Crash() },
		"stop, cut":  func(m minority) { m.Stop(); m.cutOff() },
		"crash, cut": func(m minority) { m.Crash(); m.cutOff() },
	} {
		for _, voters := range []int{0, 3} {
			t.Run(fmt.Sprint(name, "/", voters), func(t *testing.T) {
				playMinority(t, voters, func(m minority) {
					sharedCalls := 30
					if name == "stop, cut" && voters == 0 {
						sharedCalls = 0 // the node has left, so the other two have divided its share
					}
					stop(m)
					m.launchAfter(time.Second)
					for _, key := range []string{"a", "b"} { // before the node has caught up, and after
						for _, kind := range lastingKinds {
							m.wantSpends(kind, key, 79, 79, 79)
						}
						m.wantSpends("minute", key, 90, 90, 90)
						m.wantSpends("calls", key, 0, sharedCalls, 90)
						if got := m.spend("backed", key); got != 79+5 {
							m.T.Errorf("a bucket and its backup allow %d, want 84", got)
						}
						time.Sleep(18 * time.Second)
					}
					m.Stop()
					m.launchAfter(time.Second)
					m.wantSpends("month", "a", 0, 0, 0)
					m.wantSpends("month", "new", 90, 90, 90)
				})
			})
		}
	}
}

func TestARestartAddsNothingToAWindowThatBeganInAMinority(t *testing.T) {
	playMinority(t, 3, func(m minority) {
		m.cutOff()
		sleepUntilSecond(58)
		m.Crash()
		m.launchAfter(0)
		m.wantSpends("minute", "before", 90, 90, 90)
		time.Sleep(3 * time.Second)
		m.wantSpends("minute", "time unknown", 0)
		time.Sleep(20 * time.Second)
		m.wantSpends("minute", "time known", 0, 30, 90)
		m.Crash()
		m.launchAfter(time.Second)
		m.wantSpends("minute", "restarted", 0, 30, 90)
	})
}

func TestSavedSharesExpire(t *testing.T) {
	tier.Integration(t)
	// Moving the clock of a stopped node is the same to it as a downtime, and is quicker to play.
	away := func(m minority, d time.Duration) { m.Config.WallAhead += d }
	runs := func(m minority, count int, length time.Duration) {
		for range count {
			m.launchAfter(0)
			time.Sleep(length)
			m.Crash()
		}
	}
	const almost = 10*time.Minute - 20*time.Second
	for name, c := range map[string]struct {
		meanwhile func(m minority)
		want      int
	}{
		"within the bound": {func(m minority) { away(m, almost) }, 79},
		"beyond the bound": {func(m minority) { away(m, 10*time.Minute+time.Second) }, 0},
		"clock set back":   {func(m minority) { away(m, -10*time.Second) }, 0},
		"crash loop":       {func(m minority) { away(m, almost); runs(m, 2, 20*time.Second) }, 0},
		"long run":         {func(m minority) { away(m, almost); runs(m, 1, 65*time.Second) }, 79},
		"downtimes add up": {func(m minority) { away(m, almost); runs(m, 1, 65*time.Second); away(m, time.Minute) }, 0},
		"stays expired":    {func(m minority) { away(m, time.Hour); runs(m, 1, 65*time.Second) }, 0},
		"empty disk":       {func(m minority) { m.Config.DataDir = nodetest.Disk(m.T) }, 0},
		"lost snapshots": {func(m minority) {
			if err := os.RemoveAll(filepath.Join(m.Config.DataDir, storage.SnapshotDir)); err != nil {
				m.T.Fatal(err)
			}
		}, 0},
		"a majority renews": {func(m minority) {
			away(m, almost)
			harness.Partition(m.Net, false, m.Machine, m.others...)
			runs(m, 1, 20*time.Second)
			m.cutOff()
			away(m, almost)
		}, 79},
	} {
		t.Run(name, func(t *testing.T) {
			playMinority(t, 3, func(m minority) {
				m.cutOff()
				m.Crash()
				c.meanwhile(m)
				m.launchAfter(0)
				m.wantSpends("month", "a", c.want)
				time.Sleep(7 * time.Second)
				m.wantSpends("lifetime", "a", c.want)
			})
		})
	}
}
