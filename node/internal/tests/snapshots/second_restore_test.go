package snapshots

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

// Pods without disks follow each other. After a long outage, one saves an expired reservation
// without refunding it, in values that nobody updates. The next one refunds it, and the last one
// reads the values of both.
func TestASecondRestoreDoesNotRepeatAStrictRefund(t *testing.T) {
	for _, uptime := range []time.Duration{30 * time.Second, 3 * time.Minute, 290 * time.Second, 8 * time.Minute} {
		t.Run(uptime.String(), func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				s := &billing{cluster: &cluster{t: t, net: net, primary: newMemory("redis", 0, 1)}, ledger: ledger{}}
				c := customer{"strict", org(0)}
				h := s.startPod(0)
				s.awaitLeader()
				s.take(h, c, usedBefore)
				h.OK(fmt.Sprintf("POST /v1/reserve/strict?org=%s&tokens=%d&ttl=%v", c.key, estimate, callTTL))
				h.stop()
				time.Sleep(time.Hour)

				h = s.startPod(1)
				for !h.CaughtUp() {
					time.Sleep(time.Millisecond)
				}
				time.Sleep(round / 2) // at its next tick, the refill clock counts the outage
				h.ExpectLevel("before there is a leader", "strict", c.key, 100000000-usedBefore-estimate, 0)
				h.stop()

				h = s.startPod(2)
				s.awaitLeader()
				for range uptime / time.Second { // enough deltas for new bases
					s.take(h, c, 1)
					time.Sleep(time.Second)
				}
				s.report(h, "after the refund", s.compare(h, time.Now(), true))
				h.stop()

				h = s.startPod(3)
				defer h.stop()
				s.awaitLeader()
				time.Sleep(10 * time.Second)
				s.report(h, "after the next restore", s.compare(h, time.Now(), true))
			})
		})
	}
}

// startPod makes a node with a new name and an empty disk the only host.
func (s *billing) startPod(number int) *host {
	m := harness.NewMachine(s.t, s.net, number, nodetest.Disk(s.t))
	m.Config = fixture.WithFile(s.t, m.Config, harness.AccountsFile(1, ledgerLimits))
	m.Config.RoundRegion, m.Config.RoundWAN, m.Config.Tick = round, round, round/2
	m.Config.Persist.SnapshotEvery = time.Second
	s.hosts = []*host{{Operator: harness.NewOperator(m), disk: newMemory("disk", 0, 1)}}
	s.startAll()
	return s.hosts[0]
}
