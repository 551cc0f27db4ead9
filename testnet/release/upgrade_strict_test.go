package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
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
			_, body, _ = ask(n, fmt.Sprint("POST /v1/take/budget/ann?idempotency_key=", c.spent))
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

// Voters and sidecars of both versions decide together under load, and no node reports a loss.
func TestStrictLimitsSurviveUpgradesAndRollbacks(t *testing.T) {
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	c := startStrictCluster(t, before)
	voters := c.nodes
	for i, binary := range []string{before, today} {
		o := process.Options{Node: fmt.Sprint("sidecar-", i), Binary: binary, Join: []string{voters[0].Gossip}}
		o.Config = strictConfig + "gossip: {vote: false}\n"
		c.nodes = append(c.nodes, process.Start(t, o))
	}
	awaitTake := c.load()
	c.replace(today, voters...)
	c.replace(before, voters...)
	c.replace(today, voters[0])
	awaitTake()
	for _, n := range voters {
		if strings.Contains(n.Logs(), "is incomplete") {
			t.Errorf("%s reports a loss", n.Node)
		}
	}
}

// Each version replays the Raft log that the other has left in a crash, and decides together with
// nodes of the other.
func TestReleasesShareTheRaftLog(t *testing.T) {
	before, today := released.Binary(t, released.Last), process.Binary(t)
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
