package sim_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// writeElection replaces the file `term` with one of d343fc4, which makes the log beside it void.
func (c *strictCluster) writeElection(m *sim.Machine, voters []*sim.Machine) {
	var ids []uint64
	for _, v := range voters {
		ids = append(ids, xxhash.Sum64String(v.Name))
	}
	slices.Sort(ids)
	term := []uint64{40, 300, ids[0]}
	head := slices.Concat([]uint64{1}, term, term, []uint64{0, uint64(len(ids))}, ids)
	var b []byte
	for _, field := range append(head, 7, 0, 1, 300, 0) { // all flags, no clean stop, one origin, no other cluster
		b = binary.AppendUvarint(b, field)
	}
	must(c.t, os.WriteFile(filepath.Join(m.Dir(), "term"), b, 0o600))
}

// endAsElection stops all nodes, and gives them the disks of a release without a log. Only a bare
// majority has the usage. It returns that majority first.
func (c *strictCluster) endAsElection(end func(*sim.Machine), together bool) []*sim.Machine {
	c.sleep(time.Second)
	for _, m := range c.roles() {
		must(c.t, m.Node.Snapshot(c.t.Context()))
	}
	voters := c.endAll(end, together)
	for _, m := range voters {
		c.writeElection(m, voters)
	}
	for _, m := range voters[len(voters)/2+1:] {
		c.note("%s lacks the usage", m.Name)
		for _, name := range []string{"snapshots", "journal", "journal.manifest"} {
			must(c.t, os.RemoveAll(filepath.Join(m.Dir(), name)))
		}
	}
	return voters
}

// The invariant of former voters: after a stop of all nodes of a release without a log, nothing is
// decided until each of its voters has started, no decision is lost, and only one log decides. That
// holds in any order of starts, with a wiped and an empty node, and with crashes and partitions.
func TestTheFirstLogHasAllDecisionsOfTheFormerVoters(t *testing.T) {
	count := 12
	if seeds.Long() {
		count = 200
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		playStrict(t, seed, 3+int(seed%2), strictYAML, func(c *strictCluster) {
			c.mustRedeem(c.victim(), "before")
			var voters []*sim.Machine
			if oneOf(c, true, false, false, false) {
				voters = c.endAsElection(c.kill, true)
			} else {
				voters = c.endAsElection(c.Stop, oneOf(c, true, false))
			}
			if oneOf(c, true, true, false) {
				c.wipe(oneOf(c, voters...))
			}
			c.AddNamed(oneOf(c, "a", "z"), "r") // the first name founds
			c.voters = oneOf(c, 0, 0, len(voters))

			unstarted := slices.Clone(voters)
			for step := range 12 {
				m := c.startOrDisturb()
				unstarted = slices.DeleteFunc(unstarted, func(v *sim.Machine) bool { return v == m })
				c.sleep(oneOf[time.Duration](c, 20, 300, 3000, 14000) * time.Millisecond)
				c.redeemEverywhere("before")
				if c.redeemEverywhere(fmt.Sprint("step-", step)) && len(unstarted) > 0 {
					c.t.Fatalf("exceeded: a log decides without %v\n%q", machineNames(unstarted), c.log)
				}
			}
			for _, m := range c.Machines {
				if m.Node == nil {
					c.startWith(m, c.Machines...)
				}
			}
			c.recover()
			c.redeemEverywhere("before")
		})
	})
}

// startOrDisturb starts a random machine. If that is running, it ends it or changes its links.
func (c *strictCluster) startOrDisturb() *sim.Machine {
	m := oneOf(c, c.Machines...)
	if m.Node == nil {
		c.startWith(m, c.Machines...)
		return m
	}
	heal := func(*sim.Machine) { c.HealAll() }
	oneOf(c, c.kill, c.stop, c.isolate, heal)(m)
	return m
}

// redeemEverywhere asks all running nodes for an offer, and reports whether any has allowed it.
func (c *strictCluster) redeemEverywhere(key string) (allowed bool) {
	for _, m := range c.roles() {
		allowed = c.take(m.Node, "offer", key, 1).Allowed || allowed
	}
	return allowed
}

func TestAFormerVoterIsNamedUntilItIsForgotten(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		c.mustRedeem(c.Machines[0], "ann")
		voters := c.endAsElection(c.kill, true)
		first, absent := voters[0], voters[2]
		c.start(first)
		c.start(voters[1])
		c.sleep(15 * time.Second)
		c.wantWaiting(first, "it does not reach "+absent.Name+", which may have usage from before the upgrade")
		must(t, first.Node.Forget(absent.Name, false))
		c.awaitDecision(first)
		c.redeemEverywhere("ann")
		c.wantGauge(first, "openclaw_strict_term", 41)
	})
}

// An empty node that has copied from a former voter must not found a log once that voter has left.
func TestAnEmptyNodeKeepsWaitingForTheFormerVotersOfItsSource(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		c.mustRedeem(c.Machines[0], "ann")
		var lagging *sim.Machine // the last to stop, which has seen the others leave
		c.endAsElection(func(m *sim.Machine) { lagging = m; c.Stop(m) }, false)
		for _, name := range []string{"snapshots", "journal", "journal.manifest"} {
			must(t, os.RemoveAll(filepath.Join(lagging.Dir(), name)))
		}
		empty := c.Add("r")
		c.startWith(lagging)
		c.startWith(empty, lagging)
		c.sleep(15 * time.Second)
		c.stop(lagging)
		c.kill(empty)
		c.startWith(empty)
		c.keepTrying(empty, "ann", 15*time.Second)
		c.wantWaiting(empty, "which may have usage from before the upgrade")
	})
}

func TestALogBesideAnUnstampedTermFileIsVoid(t *testing.T) {
	playStrict(t, 1, 1, strictYAML, func(c *strictCluster) {
		m := c.Machines[0]
		redeems := func(key string) bool {
			d, err := m.Node.Take("offer", key, 1) // not c.take, which would report the second use
			must(t, err)
			return d.Allowed
		}
		restart := func() {
			c.start(m)
			c.awaitDecision(m)
		}
		if !redeems("only in the void log") {
			t.Fatal("the first take is denied")
		}
		c.kill(m)
		c.writeElection(m, c.Machines)
		restart()
		if !redeems("only in the void log") {
			t.Error("the void log was replayed")
		}
		c.mustRedeem(m, "only in the next log")
		c.kill(m)
		restart()
		c.redeemEverywhere("only in the next log")
	})
}
