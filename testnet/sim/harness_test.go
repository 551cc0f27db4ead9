package sim_test

import (
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
	"github.com/openclaw/edge/testnet/tier"
)

// Memory is collected late: that is an eighth of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// sample lists the tests that run below the full tier: two partitions, a stop, and the main kinds of random history.
var sample = []string{
	"TestThreeNodesAndAPartition", "TestOneOfThreeIsCutOff", "TestSimulation", "TestQuotasAndGroups", "TestUsageEqualsTheLedger",
	"TestStrictLimitsHoldUnderRandomFaults", "TestStrictLimitsHoldWhenNodesStart", "TestStrictHistoriesAreLinearizable",
	"TestReplacingAllNodesOverSlowLinksLosesNothing", "TestASlowStoreLosesNothing", "TestSlowDisksLoseNothing",
	"TestStartsWithoutTheStore", "TestStartsWithoutTheOnlyCopy", "TestWhatWasAcknowledgedSurvives",
	"TestAVoterWithoutTCPDoesNotOutliveTheOthers",
}

// play runs a story in virtual time, on links of 5 ms.
func play(t *testing.T, cfg sim.Config, story func(t *testing.T, c *sim.Cluster)) {
	t.Helper()
	if name, _, _ := strings.Cut(t.Name(), "/"); !slices.Contains(sample, name) {
		tier.Full(t)
	}
	if t.Name() != "TestThreeNodesAndAPartition" { // -short includes only this example
		seeds.SkipSlow(t)
	}
	if cfg.Dir == "" {
		cfg.Dir = nodetest.Disk(t)
	}
	synctest.Test(t, func(t *testing.T) {
		c := sim.New(cfg)
		defer func() {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}()
		c.Net.Default(delay(5 * time.Millisecond))
		story(t, c)
	})
}

// long skips a story of many minutes or nodes: the race detector, which gets -short, makes each ten times slower.
func long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes long, even in virtual time; run go test without -short")
	}
}

// limit is a definition in whole tokens.
func limit(name string, capacity int64, rate string) crdt.Definition {
	r, err := crdt.ParseRate(rate)
	if err != nil {
		panic(err)
	}
	return crdt.Definition{Name: name, Capacity: crdt.Milli(capacity) * crdt.Token, Rate: r, MaxBuckets: 100_000}
}

// whole starts a machine in each region, waits until all see all, and then until the refill is steady.
func whole(t *testing.T, c *sim.Cluster, regions ...string) {
	t.Helper()
	for _, r := range regions {
		c.Add(r)
	}
	if err := c.Found(time.Minute); err != nil {
		t.Fatal(err, standing(c))
	}
	c.Run(5*time.Second, nil)
}

// standing is which nodes see which.
func standing(c *sim.Cluster) (lines []string) {
	for _, m := range c.Machines {
		if m.Node == nil {
			lines = append(lines, m.Name+" down")
			continue
		}
		s := m.Node.Cluster()
		_, why := m.Node.Ready()
		lines = append(lines, fmt.Sprintf("%s sees %d, reaches %d, quorum at %.2f, own %.1f s. %s", m.Name, s.ExpectedMembers, s.ReachableMembers,
			s.Policies["quorum"].Speed, s.Policies["quorum"].OwnMS/1000, why))
	}
	return lines
}

func delay(d time.Duration) memnet.Link { return memnet.Link{Delay: d} }

// obey reports every breach of the laws, as they are after all that was done, and as change has them. The load is over,
// and all agree.
func obey(t *testing.T, c *sim.Cluster, change ...func(*judge.Laws)) {
	t.Helper()
	c.Look()
	obeyed(t, c, change...)
}

// obeyed is obey for a cluster that is still busy: what the nodes hold is not looked at.
func obeyed(t *testing.T, c *sim.Cluster, change ...func(*judge.Laws)) {
	t.Helper()
	laws := c.Laws()
	for _, f := range change {
		f(&laws)
	}
	for _, b := range judge.Of(c.Observed, laws).Breaches {
		t.Error(b)
	}
}

// blind allows for so many starts that found nobody to tell them what was taken.
func blind(starts int) func(*judge.Laws) { return func(l *judge.Laws) { l.Blind += starts } }

// lawful wants all traffic of a limit to be served that one bucket would serve, but for a share.
func lawful(limit string, refused float64) func(*judge.Laws) {
	return func(l *judge.Laws) { l.Lawful, l.Refused = map[string]bool{limit: true}, refused }
}

// within fails unless what was admitted of what the limit grants since a time, capacity + rate · time, is a share in bounds.
func within(t *testing.T, c *sim.Cluster, id judge.ID, since time.Duration, least, most float64) {
	t.Helper()
	var admitted int64
	for _, take := range c.Observed.Takes[id] {
		if take.Admitted && !take.Backup && take.At >= since {
			admitted += take.Cost
		}
	}
	l := c.Observed.Limits[id.Limit]
	share := float64(admitted) / (float64(l.Capacity) + l.Rate*(c.Now()-since).Seconds())
	t.Logf("%s: admitted %.3f of the limit", id.Limit, share)
	if share < least || share > most {
		t.Errorf("%s: admitted %.4f of the limit, want %.2f to %.2f", id.Limit, share, least, most)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
