package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

// The refill clock ticks as often as the fastest bucket needs, also after a reload, and no more
// often than that on an idle node.
func TestTheDaemonTicksAsOftenAsTheLimitsNeed(t *testing.T) {
	quick := func(d crdt.Definition) crdt.Definition {
		d.Backup = &crdt.Backup{Capacity: crdt.Token, Rate: fixture.MustRate(t, "20")}
		return d
	}
	cases := []struct {
		what   string
		limits []crdt.Definition
		tick   time.Duration
	}{
		{"slow", []crdt.Definition{fixture.Definition(t, "a", 1, "1/h")}, 20 * time.Millisecond},
		{"a quick one among slow ones", []crdt.Definition{fixture.Definition(t, "a", 100, "1"), fixture.Definition(t, "b", 10, "100")}, 12500 * time.Microsecond},
		{"a quicker one", []crdt.Definition{fixture.Definition(t, "b", 10, "100"), fixture.Definition(t, "c", 1, "100")}, 5 * time.Millisecond},
		{"the slow one again", []crdt.Definition{fixture.Definition(t, "a", 100, "1")}, 20 * time.Millisecond},
		{"a quick backup", []crdt.Definition{quick(fixture.Definition(t, "a", 100, "1"))}, 6250 * time.Microsecond},
	}
	synctest.Test(t, func(t *testing.T) {
		m := harness.NewMachine(t, memnet.New(1), 1, nodetest.Disk(t))
		m.Config.Tick = 0
		m.Launch()
		defer m.Stop()
		for i, c := range cases {
			if err := m.Replace(c.limits, uint64(i+2)); err != nil {
				t.Fatalf("%s: %v", c.what, err)
			}
			time.Sleep(5 * time.Second)
			if got := tickSeen(m.Node); got < c.tick*9/10 || got > c.tick*11/10 {
				t.Errorf("%s: R moves every %v, want %v", c.what, got, c.tick)
			}
		}
	})
}

// tickSeen returns the interval at which the quorum refill clock advances, measured over one second.
func tickSeen(n *node.Node) time.Duration {
	moves, last := 0, harness.PartsOf(n).Refill().Reading(crdt.Quorum)
	for range 10_000 {
		time.Sleep(100 * time.Microsecond)
		if now := harness.PartsOf(n).Refill().Reading(crdt.Quorum); now != last {
			moves, last = moves+1, now
		}
	}
	return time.Second / time.Duration(max(1, moves))
}
