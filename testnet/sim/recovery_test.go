package sim_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// betweenRegions has a round trip of 150 ms.
var betweenRegions = memnet.Link{Delay: 75 * time.Millisecond, SlowStart: true}

// While faults last, a healthy majority decides every request, and no strict limit is exceeded.
// OPENCLAW_LONG=1 plays 1,000 histories.
//
// The links have round trips of 150 ms and TCP's slow start. The histories include power failures
// at any moment of an outage, and a lagging voter together with a lost disk and a replacement.
func TestAHealthyMajorityDecides(t *testing.T) {
	count := 6
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, playRecovery)
}

// The same holds if broken links lose only UDP, only TCP, or each one of the two.
func TestAHealthyMajorityDecidesIfLinksLoseOneProtocol(t *testing.T) {
	count := 6
	if seeds.Long() {
		count = 30
	}
	for name, cuts := range map[string][]cut{"UDP": {cutUDP}, "TCP": {cutTCP}, "either": {cutUDP, cutTCP}} {
		t.Run(name, func(t *testing.T) {
			seeds.Run(t, count, func(t *testing.T, seed uint64) { playRecoveryWith(t, seed, cuts) })
		})
	}
}

func playRecovery(t *testing.T, seed uint64) { playRecoveryWith(t, seed, nil) }

func playRecoveryWith(t *testing.T, seed uint64, cuts []cut) {
	nodes := []int{3, 5, 3, 4, 3}[seed/3%5]
	playStrictWith(t, &strictCluster{snapshots: seed%2 == 0, cuts: cuts}, seed, nodes, startsYAML, func(c *strictCluster) {
		c.Net.Default(betweenRegions)
		c.watchPromise()
		c.loaded = true
		c.pause(time.Second)
		[]func(){c.shiftingFaults, c.restartsInAnOutage, c.lostDiskAndReplacement}[seed%3]()
		c.note("heal")
		for _, m := range c.Machines {
			if m.Node == nil {
				c.start(m)
			}
		}
		c.recover()
		c.loaded = false
		c.clients.Wait()
		t.Logf("%d requests had to be decided while a voter was missing", c.promise.judged)
	})
}

// loseMinority crashes or cuts off as many voters as the cluster can spare, and returns the others.
func (c *strictCluster) loseMinority(ways ...func(*sim.Machine)) (majority []*sim.Machine) {
	all := oneOf(c, c.roles(), c.shuffled())
	spare := (len(all) - 1) / 2
	for _, m := range all[:spare] {
		oneOf(c, ways...)(m)
	}
	majority = all[spare:]
	c.random.Shuffle(len(majority), func(i, j int) { majority[i], majority[j] = majority[j], majority[i] })
	return majority
}

// restartsInAnOutage restarts some or all of a bare majority, in every way, and whether or not it
// has noticed the outage.
func (c *strictCluster) restartsInAnOutage() {
	majority := c.loseMinority(c.kill, c.isolate)
	for range 1 + c.random.IntN(2) {
		c.pause(oneOf(c, time.Millisecond, 2*time.Second, 2*outageBefore))
		restarted := majority[c.random.IntN(len(majority)):]
		for _, m := range restarted {
			oneOf(c, c.kill, c.cutPower, c.cutPower, c.stop)(m)
		}
		for _, m := range restarted {
			c.pause(time.Second)
			c.start(m)
		}
		c.sleep(oneOf[time.Duration](c, 6, 9) * time.Second)
	}
	c.sleep(promiseAfter + strictDeadline)
}

// lostDiskAndReplacement leaves the latest decisions only on voters that are unreachable, and then
// starts new nodes that could take over their votes.
func (c *strictCluster) lostDiskAndReplacement() {
	majority := c.loseMinority(c.isolate)
	c.sleep(oneOf[time.Duration](c, 1, 3, 7) * time.Second)
	wiped, holders := majority[0], majority[1:]
	c.HealAll()
	for _, m := range holders {
		oneOf(c, c.kill, c.isolate)(m)
	}
	c.kill(wiped)
	if oneOf(c, true, true, true, false) {
		c.wipe(wiped)
	}
	c.pause(time.Second)
	c.start(wiped)
	c.pause(8 * time.Second)
	for range holders {
		c.addApartFrom(holders...)
		c.promise.membersChange()
		c.sleep(15 * time.Second)
	}
	c.sleep(5 * time.Second)
}

// shiftingFaults changes partitions, and stops and starts nodes, without healing in between.
func (c *strictCluster) shiftingFaults() {
	for range 4 {
		down := slices.DeleteFunc(slices.Clone(c.Machines), func(m *sim.Machine) bool { return m.Node != nil })
		switch choice := c.random.IntN(5); {
		case len(down) > 0 && (choice < 2 || 2*len(down) >= len(c.Machines)):
			c.start(oneOf(c, down...))
		case choice%2 == 0:
			c.partition()
		default:
			m := c.victim()
			oneOf(c, c.kill, c.cutPower, c.stop)(m)
			if oneOf(c, true, false) {
				c.start(m)
			}
		}
		c.sleep(oneOf[time.Duration](c, 4, 7, 16) * time.Second)
	}
}

// A voter that cannot reach the leader stays a member when it stops. After its restart it must
// count toward the Raft majority, even before it has caught up.
func TestAVoterThatStopsWithoutLeavingKeepsItsVoteInTheLog(t *testing.T) {
	playStrict(t, 1, 3, startsYAML, func(c *strictCluster) {
		all := c.roles()
		leader, other, stopped := all[0], all[1], all[2]
		c.Cut(all[:1], all[2:])
		c.sleep(promiseAfter)
		c.stop(stopped)
		c.kill(other)
		c.HealAll()
		c.start(stopped)
		c.awaitDecision(leader)
		c.start(other)
		c.recover()
	})
}

const largeYAML = startsYAML + `  - {name: tokens, key: user, capacity: 1000000, window: lifetime, strict: true}
  - {name: slow, key: user, capacity: 10, refill_rate: 1/h, strict: true}
`

// fill adds the given number of strict items through a node: a tenth each are token buckets and
// quotas, and the rest are reservations.
func (c *strictCluster) fill(m *sim.Machine, prefix string, items int) {
	const workers = 200
	var all sync.WaitGroup
	for first := range workers {
		all.Go(func() {
			for i := first; i < items/10; i += workers {
				key := fmt.Sprint(prefix, i)
				d, err := m.Node.Take("slow", key, 1)
				for j := 0; j < 8 && err == nil && d.Allowed; j++ {
					r, failed := m.Node.Reserve("tokens", key, 50, 30*time.Minute)
					d.Allowed, err = r.ID != "", failed
				}
				if err != nil || !d.Allowed {
					c.t.Errorf("cannot fill %s: %v", key, err)
					return
				}
			}
		})
	}
	all.Wait()
}

// wantFilled checks that a node has exactly the usage that fill has added.
func (c *strictCluster) wantFilled(m *sim.Machine, prefix string, items int) {
	c.t.Helper()
	for i := range items / 10 {
		if b, err := m.Node.Look("tokens", fmt.Sprint(prefix, i)); err != nil || b.Used.Whole() != 400 {
			c.t.Fatalf("%s counts %v tokens of %s%d, want 400 (%v)", m.Name, b.Used.Whole(), prefix, i, err)
		}
	}
}

// The next leader has 200,000 strict buckets and reservations, and lacks the last 1,000 when the
// current leader crashes. Later it restarts.
func TestALargeMajorityDecides(t *testing.T) {
	long(t)
	playStrict(t, 1, 3, largeYAML, func(c *strictCluster) {
		all := c.roles()
		coordinator, successor, third := all[0], all[1], all[2]
		c.fill(coordinator, "old", 200_000)
		c.sleep(3 * time.Second)
		c.Net.Default(betweenRegions)
		c.watchPromise()
		c.sleep(promiseAfter)

		c.Links(all[:1], all[2:], delay(time.Millisecond)) // so that gossip has no time to relay
		c.Links(all[2:], all[:1], delay(time.Millisecond))
		c.Cut(all[:1], all[1:2])
		c.fill(coordinator, "new", 1000)
		c.kill(coordinator)
		c.loaded = true
		c.sleep(outageBefore + time.Second)
		c.wantFilled(successor, "new", 1000)

		c.cutPower(successor)
		c.start(successor)
		restarted := c.Now()
		c.awaitDecision(third)
		t.Logf("decisions resumed %v after the restart", c.Now()-restarted)
		c.sleep(promiseAfter + strictDeadline)
		c.wantFilled(successor, "old", 200_000)
		c.clients.Wait()
		if c.promise.judged < 200 {
			t.Errorf("the promise covered only %d requests", c.promise.judged)
		}
	})
}

// Each survivor could leave the cluster if it were the only one to stop. If all left, the dead node
// would be the last member.
func TestTheSurvivorsOfACrashRestartTogether(t *testing.T) {
	for _, nodes := range []int{4, 5} {
		playStrict(t, 1, nodes, startsYAML, func(c *strictCluster) {
			c.kill(c.roles()[nodes-1])
			c.sleep(outageBefore)
			c.mustRedeem(c.roles()[0], "ann")
			for _, m := range c.endAll(c.Stop, true) {
				c.start(m)
			}
			c.recover()
			c.awaitReady(c.roles()...)
			c.keepTrying(c.roles()[0], "ann", time.Millisecond)
		})
	}
}

func TestNodesLeaveTogetherIfAMajorityRemains(t *testing.T) {
	playStrict(t, 1, 5, startsYAML, func(c *strictCluster) {
		all := c.roles()
		c.kill(all[4])
		c.sleep(outageBefore)
		c.Stop(all[3])
		c.stop(all[2])
		c.sleep(outageBefore)
		c.recover()
		c.awaitReady(all[:2]...)
	})
}

// These seeds each produce a partial cut: the next leader reaches the current one only through a
// peer (396), the leader reaches only a minority (363), or the majority that it reaches changes
// during a request (303).
func TestAPartialCutDelaysNoRequestBeyondItsDeadline(t *testing.T) {
	long(t)
	for _, seed := range []uint64{396, 363, 303} {
		playRecovery(t, seed)
	}
}

func TestATopUpReachesTheCoordinatorAroundABrokenLink(t *testing.T) {
	playStrict(t, 1, 3, startsYAML, func(c *strictCluster) {
		all := c.roles()
		c.Cut(all[:1], all[1:2])
		c.sleep(promiseAfter)
		copies, err := all[1].Node.TopUp("prepaid", "ann", "order", 100)
		must(c.t, err)
		if d, err := all[1].Node.Take("prepaid", "ann", 30); err != nil || !d.Allowed || copies != 3 {
			t.Errorf("%d nodes have the top-up, and a take is allowed: %v (%v)", copies, d.Allowed, err)
		}
	})
}

// The majority learns of the new member through a link that works in one direction only, and never
// reaches it.
func TestANodeThatJoinsTheMinorityDoesNotStopTheMajority(t *testing.T) {
	playStrictWith(t, &strictCluster{}, 1, 4, startsYAML, func(c *strictCluster) {
		m := c.Machines
		c.Net.Default(betweenRegions)
		c.stop(m[3])
		c.watchPromise()
		c.loaded = true
		c.CutOneWay(m[1:3], []*sim.Machine{m[0], m[3]})
		c.sleep(7 * time.Second)
		c.start(m[3])
		c.sleep(20 * time.Second)
		c.mustRedeem(m[1], "ann")
		c.recover()
		c.loaded = false
		c.clients.Wait()
	})
}
