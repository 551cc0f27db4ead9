package process_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// Without gossip.voters, these situations leave the cluster without a majority, or lose an
// acknowledged payment.
func TestAClusterOfAKnownSizeSurvivesStops(t *testing.T) {
	for _, tc := range []struct {
		name    string
		size    int
		setting process.Options
		play    func(*strictCluster) (running []*process.Node)
	}{
		{"one of three restarts and another dies", 3, process.Options{Config: "gossip: {voters: 3}"}, restartDuringCrashes},
		{"one of five restarts and two die", 5, process.Options{Flags: []string{"--voters=5"}}, restartDuringCrashes},
		{"all stop at once and two return", 3, process.Options{Env: []string{"OPENCLAW_VOTERS=3"}}, stopAllAndStartTwo},
		{"three stop in turn and the last disk is lost", 3, process.Options{Config: "gossip: {voters: 3}"}, payAndLoseTheLastDisk},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c, o := &strictCluster{t: t}, tc.setting
			o.Config = strictLimits + o.Config
			o.Hasty = true // no node is ready before most have met
			for i := range tc.size {
				o.Node = fmt.Sprint("edge-", i+1)
				n := process.Start(t, o)
				c.nodes, o.Join = append(c.nodes, n), append(o.Join, n.Gossip)
			}
			for _, n := range c.nodes {
				n.Join = o.Join
			}
			c.awaitVoters()
			if got := decide(c.nodes[0], "take/offer/ann"); got != "allowed" {
				t.Fatal(got)
			}
			for _, n := range tc.play(c) {
				n.Ready(soon)
				n.Eventually(soon, "decides", func() bool { return decide(n, "take/offer/"+n.Node) != "undecided" })
				for _, key := range []string{"ann", n.Node} {
					if got := decide(n, "take/offer/"+key); got != "rate_limited" {
						t.Errorf("%s: the used offer of %s is %s", n.Node, key, got)
					}
				}
			}
		})
	}
}

// restartDuringCrashes kills the largest possible minority while the leader restarts.
func restartDuringCrashes(c *strictCluster) []*process.Node {
	leader, others := c.roles()
	leader.Stop()
	minority := len(c.nodes) / 2
	for _, n := range others[:minority] {
		n.Kill()
	}
	leader.Restart()
	return append(others[minority:], leader)
}

// stopAllAndStartTwo leaves out the node that ended last, which is the most likely to have the only
// vote if the others gave up theirs.
func stopAllAndStartTwo(c *strictCluster) []*process.Node {
	ended := make(chan *process.Node, len(c.nodes))
	for _, n := range c.nodes {
		go func() {
			n.Stop()
			ended <- n
		}()
	}
	returning := []*process.Node{<-ended, <-ended}
	<-ended
	for _, n := range returning {
		n.Restart()
	}
	return returning
}

// payAndLoseTheLastDisk sends a top-up to the last node of a shutdown, and repeats it later unless
// it was acknowledged. It must count once.
func payAndLoseTheLastDisk(c *strictCluster) []*process.Node {
	last := c.nodes[2]
	b := &billing{t: c.t, client: http.Client{Timeout: soon}}
	pay := func() bool {
		status, _ := b.send(last, "POST", "/v1/topup/credits/bob?tokens=500", "payment")
		return status == http.StatusOK
	}
	c.nodes[0].Stop()
	c.nodes[1].Stop()
	acknowledged := pay()
	last.Stop()
	last.Wipe()
	for _, n := range c.nodes {
		n.Restart()
	}
	c.awaitVoters()
	if !acknowledged {
		last.Eventually(soon, "accepts the payment", pay)
	}
	for _, n := range c.nodes {
		n.Eventually(soon, "counts the payment once", func() bool { return n.Tokens("credits", "bob") == 500 })
	}
	return c.nodes
}
