package cluster

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// A program that fills in a config.Config by hand gets the default for each interval that it leaves
// at zero.
func TestTimesThatAreNotSetAreTheUsualOnes(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 2, func(c *config.Config) {
			c.RoundRegion, c.RoundWAN, c.Lease, c.Persist.SnapshotEvery, c.Persist.ReconcileEvery = 0, 0, 0, 0, 0
		})
		if got := ms[0].Cluster().ReachableMembers; got != 2 {
			t.Errorf("reaches %d of 2 nodes", got)
		}
		harness.StopAll(ms...)
	})
}

// Nodes that join and leave are routine. The log only has a line when a member goes missing, and
// when it returns.
func TestTheLogTellsOfMissingMembersAlone(t *testing.T) {
	seeds.SkipSlow(t)
	for _, count := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			net := memnet.New(1)
			ms := harness.StartCluster(t, net, count, func(*config.Config) {})
			first, last := ms[0], ms[count-1]
			time.Sleep(10 * time.Second)
			if log := first.Log.String(); strings.Contains(log, "missing") || strings.Contains(log, "msg=refill") {
				t.Errorf("%d nodes have started:\n%s", count, log)
			}
			harness.Partition(net, true, last, ms[:count-1]...)
			time.Sleep(10 * time.Second)
			if log := first.Log.String(); !regexp.MustCompile(`(unreachable: |votes are missing \()` + last.Config.Node).MatchString(log) {
				t.Errorf("one of %d is cut off:\n%s", count, log)
			}
			harness.Partition(net, false, last, ms[:count-1]...)
			time.Sleep(10 * time.Second)
			before := first.Log.String()
			if strings.Count(before, "resolved: ") != 1 {
				t.Errorf("all %d are back:\n%s", count, before)
			}
			harness.StopAll(ms[1:]...)
			time.Sleep(10 * time.Second)
			if after := strings.TrimPrefix(first.Log.String(), before); strings.Contains(after, "missing") {
				t.Errorf("the others of %d have left:\n%s", count, after)
			}
			first.Stop()
		})
	}
}

func TestAPartitionShowsInTheRefillRateMetric(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: api, capacity: 100, refill_rate: 10}]", func(net *memnet.Network, nodes []*harness.Operator) {
		wantRates := func(rates ...string) {
			time.Sleep(20 * time.Second)
			for i, want := range rates {
				_, rest, _ := strings.Cut(nodes[i].Server().Page(), "\nopenclaw_token_bucket_refill_rate{bucket=\"api\"} ")
				if got, _, _ := strings.Cut(rest, "\n"); got != want {
					t.Errorf("node %d has the refill rate %q, want %s", i, got, want)
				}
			}
		}
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		wantRates("0", "10", "10")
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		wantRates("10", "10", "10")
	})
}

// Quotas have no refill rate whose metric would reveal the lost majority, so the ready metric has to.
func TestALostMajorityShowsInTheReadyMetric(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: quota, key: org, capacity: 1000, window: month}]", func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(10 * time.Second)
		for i, want := range []string{"\nopenclaw_ready 0\n", "\nopenclaw_ready 1\n"} {
			nodes[i].OK("GET /healthz")
			if !strings.Contains(nodes[i].Server().Page(), want) {
				t.Errorf("node %d lacks %q", i, want)
			}
		}
	})
}

// Nodes rejoin the cluster, all nodes crash at once, and two of the three restart. They must
// remember that the rejoined nodes vote. Otherwise they would refill at half the rate, or report
// no_majority although strict limits work.
func TestACrashRightAfterARejoinKeepsTheVotes(t *testing.T) {
	seeds.SkipSlow(t)
	const yaml = "limits: [{name: offer, capacity: 1, window: lifetime, strict: true}, {name: rate, capacity: 10, refill_rate: 1}]"
	for _, rejoining := range []int{1, 2} {
		harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
			ms := []*harness.Machine{nodes[0].Machine, nodes[1].Machine, nodes[2].Machine}
			net.Default(memnet.Link{Delay: 5 * time.Millisecond})
			time.Sleep(5 * time.Second)
			harness.StopAll(ms[3-rejoining:]...)
			time.Sleep(10 * time.Second)
			for _, m := range ms[3-rejoining:] {
				m.Start()
			}
			synctest.Wait()
			harness.Kill(ms...)
			ms[1].Launch()
			ms[2].Launch()
			time.Sleep(30 * time.Second)
			for _, o := range nodes[1:] {
				o.OK("POST /v1/take/offer/"+o.Config.Node, "GET /readyz")
				if refill := o.Node.Refill().State.Load(); !refill.Majority {
					t.Errorf("%d rejoined: %s has no majority, and the refill speeds %v", rejoining, o.Config.Node, refill.Speeds)
				}
			}
			ms[0].Launch() // harness.Story expects all nodes to be running when it stops them
		})
	}
}
