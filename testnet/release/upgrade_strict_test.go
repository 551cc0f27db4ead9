package release_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const strictConfig = `version: 1
limits:
  - {name: budget, capacity: 1000, window: lifetime, strict: true}
  - {name: load, capacity: 1000000, window: lifetime, strict: true}
persist: {snapshot_every: 1h}
`

// strictCluster spends one strict budget.
type strictCluster struct {
	t     *testing.T
	nodes []*process.Node
	spent int
}

func startStrictCluster(t *testing.T, binary string) *strictCluster {
	c := &strictCluster{t: t}
	for i := range 3 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Binary: binary, Config: strictConfig}
		if i > 0 {
			o.Join = []string{c.nodes[0].Gossip}
		}
		c.nodes = append(c.nodes, process.Start(t, o))
	}
	whole(c.nodes, 1)
	awaitCoordinator(c.nodes...)
	c.spend(c.nodes...)
	return c
}

// spend takes a token on each node. The response must count exactly the earlier takes.
func (c *strictCluster) spend(nodes ...*process.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.spent++
		var body []byte
		n.Eventually(patience, "allows a strict take", func() bool {
			var response *http.Response
			response, body, _ = ask(n, fmt.Sprint("POST /v1/take/budget/ann?idempotency_key=", c.spent))
			if response != nil && response.StatusCode == http.StatusBadRequest { // 58d0024 has no idempotency keys
				_, body, _ = ask(n, "POST /v1/take/budget/ann")
			}
			return strings.Contains(string(body), `"allowed":true`)
		})
		if !strings.Contains(string(body), fmt.Sprintf(`"remaining":%d,`, 1000-c.spent)) {
			c.t.Fatalf("%s: take %d: %s", n.Node, c.spent, body)
		}
	}
}

func restartAs(n *process.Node, binary string) {
	n.Binary = binary
	n.Restart()
	n.Ready(patience)
}

func TestStrictLimitsSurviveUpgradesAndRollbacks(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	before, today := released.Binary(t, fifthRelease), process.Binary(t)
	c := startStrictCluster(t, before)
	for i, binary := range []string{before, today} {
		o := process.Options{Node: fmt.Sprint("sidecar-", i), Binary: binary, Join: []string{c.nodes[0].Gossip}}
		o.Config = strictConfig + "gossip: {vote: false}\n"
		c.nodes = append(c.nodes, process.Start(t, o))
	}
	replace := func(stop func(*process.Node), binary string, nodes ...*process.Node) {
		for _, n := range nodes {
			began := time.Now()
			stop(n)
			restartAs(n, binary)
			c.spend(c.nodes...)
			t.Logf("%s was replaced within %v", n.Node, time.Since(began).Round(time.Second/10))
		}
	}
	first, second, last := c.nodes[0], c.nodes[1], c.nodes[2]
	replace((*process.Node).Stop, today, first)
	replace((*process.Node).Stop, before, first) // roll back before the cluster has started a Raft log
	replace((*process.Node).Stop, today, first, second, last)
	replace((*process.Node).Stop, before, first, second)

	// The two rolled-back nodes are a majority, but must not decide without the last node, which is
	// now the only voter of the Raft log.
	for _, absence := range []struct{ begin, end func() }{
		{last.Pause, last.Resume},
		{last.Stop, func() { restartAs(last, before) }},
	} {
		absence.begin()
		time.Sleep(3 * time.Second)
		expect(t, first, "POST /v1/take/budget/bob", http.StatusTooManyRequests)
		absence.end()
		c.spend(c.nodes...)
	}

	// The last node's disk still has the Raft log from before the rollback, in which it is the only
	// voter. It must not elect itself from that log.
	replace((*process.Node).Kill, today, last)
	if last.Metric("openclaw_strict_coordinator") != 0 {
		t.Error("the log from before the rollback has a leader")
	}
	replace((*process.Node).Kill, today, second, first)
}

// Each version replays the Raft log that the other has left in a crash, and decides together with
// nodes of the other.
func TestReleasesShareTheRaftLog(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, release := range []string{sixthRelease, seventhRelease, eighthRelease, ninthRelease, tenthRelease, eleventhRelease} {
		t.Run(release, func(t *testing.T) { shareRaftLog(t, release) })
	}
}

func shareRaftLog(t *testing.T, release string) {
	before, today := released.Binary(t, release), process.Binary(t)
	t.Parallel()
	c := startStrictCluster(t, before)
	for _, binary := range []string{today, before} {
		for _, n := range c.nodes {
			n.Kill()
			restartAs(n, binary)
			c.spend(c.nodes...)
		}
	}
}

func TestDirectUpgradeOfStrictLimitsWaitsForTheLastNode(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	before, today := released.Binary(t, fourthRelease), process.Binary(t)
	c := startStrictCluster(t, before)
	for _, n := range c.nodes[:2] {
		n.Stop()
		restartAs(n, today)
	}
	first, last := c.nodes[0], c.nodes[2]
	first.Eventually(patience, "names the node to upgrade", func() bool { return strings.Contains(first.Logs(), "upgrade edge-3") })
	expect(t, first, "POST /v1/take/budget/ann", http.StatusTooManyRequests)
	c.spend(last)
	last.Stop()
	restartAs(last, today)
	c.spend(c.nodes...)
}

func TestASecondUpgradeOfStrictLimitsReportsNoLoss(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	before, today := released.Binary(t, fifthRelease), process.Binary(t)
	c := startStrictCluster(t, before)
	n := c.nodes[0]
	replace := func(binary string, nodes ...*process.Node) {
		for _, n := range nodes {
			n.Stop()
			restartAs(n, binary)
			c.spend(c.nodes...)
		}
	}
	replace(today, c.nodes...)
	replace(before, n)
	replace(today, n)
	if logs := n.Logs(); strings.Contains(logs, "is incomplete") {
		t.Errorf("the node reports a loss:\n%s", logs)
	}
}
