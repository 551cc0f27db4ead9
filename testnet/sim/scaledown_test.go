package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// Without gossip.voters, all voters but one stop gracefully under load, in any order and at any
// distance. The last one has no TCP, so it lacks the end of the log, and may have lost its disk too.
// It allows no offer again, and the cluster decides once the others are back.
func TestAGracefulStopLosesNoStrictDecision(t *testing.T) {
	seeds.Run(t, 10, playScaleDown)
}

// With this seed, gossip does not bring the last decisions either.
func TestAVoterWithoutTCPDoesNotOutliveTheOthers(t *testing.T) { playScaleDown(t, 7) }

func playScaleDown(t *testing.T, seed uint64) {
	nodes := []int{3, 3, 4, 5}[seed%4]
	playStrictWith(t, &strictCluster{cuts: []cut{cutTCP}}, seed, nodes, strictYAML, func(c *strictCluster) {
		c.Net.Default(betweenRegions)
		last := c.follower()
		others := slices.DeleteFunc(c.shuffled(), func(m *sim.Machine) bool { return m == last })
		c.leaveBehind(last)
		if oneOf(c, true, false, false) {
			c.kill(last)
			c.wipe(last)
			c.start(last)
			c.pause(5 * time.Second)
		}
		offers := c.stopWhileRedeeming(others)
		if oneOf(c, true, false) {
			c.HealAll()
		}
		c.sleep(10 * time.Second)
		c.redeemAll(last, offers)
		c.startEach(others)
		c.recover()
		c.redeemAll(last, offers)
	})
}

// stopWhileRedeeming stops machines, while each that has not been told to stop gets requests for new
// offers, which it returns. It waits until all have exited.
func (c *strictCluster) stopWhileRedeeming(machines []*sim.Machine) (offers []string) {
	for i, m := range machines {
		for range oneOf(c, 1, 10, 60) {
			n, offer := oneOf(c, machines[i:]...).Node, fmt.Sprint("offer-", len(offers))
			offers = append(offers, offer)
			c.clients.Go(func() { c.take(n, "offer", offer, 1) })
			c.pause(100 * time.Millisecond)
		}
		c.Stop(m)
	}
	for _, m := range machines {
		c.stop(m)
	}
	return offers
}

func (c *strictCluster) redeemAll(m *sim.Machine, offers []string) {
	for _, offer := range offers {
		c.clients.Go(func() { c.take(m.Node, "offer", offer, 1) })
	}
	c.sleep(strictDeadline + time.Second)
}
