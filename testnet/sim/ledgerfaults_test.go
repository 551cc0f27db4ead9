package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// After random faults, a strict quota counts exactly what its callers have used, and an ordinary one differs only by calls that met a crash.
// OPENCLAW_LONG=1 plays 1,000 histories. A seed does not fix the order of goroutines, so replay one with -count=20.
func TestUsageEqualsTheLedger(t *testing.T) {
	count := 10
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		nodes := 3
		if seed%7 == 0 {
			nodes = 5
		}
		playLedger(t, seed, nodes, func(l *ledger) {
			c := l.strictCluster
			h := &history{ledger: l, link: memnet.Link{Delay: oneOf[time.Duration](c, 1, 10, 40) * time.Millisecond,
				Jitter: oneOf[time.Duration](c, 0, 5, 20) * time.Millisecond, Loss: oneOf(c, 0, 0, 0.05), Duplicate: oneOf(c, 0, 0.1), Reorder: oneOf(c, 0, 0.1)}}
			l.newCall("mixed", "hot", 100_000).charge() // so that no credit stops at zero
			l.sleep(time.Second)
			l.lossy = true
			l.Net.Default(h.link)
			l.note("%+v", h.link)
			faults := []func(*sim.Machine){h.loseDisk, h.restoreOntoEmptyDisks, h.blip, h.blip, h.suspend, h.suspend, h.split, h.split, h.handOver,
				h.crashOne, h.crashAlone, h.crashAll, h.restore}
			// Disks are lost only in a healthy cluster: a charge that has found no coordinator is on one disk.
			for _, choices := range [][]func(*sim.Machine){faults, faults[2:]} {
				m := l.victim()
				h.load(8, 400*time.Millisecond, nil)
				h.load(6, 2*h.link.Delay, m.Node)
				oneOf(c, choices...)(m)
				l.note("heal")
				l.HealAll()
				h.load(6, time.Second, nil)
				l.recover()
			}
		})
	})
}

// history is random calls and faults.
type history struct {
	*ledger
	link memnet.Link
}

// load starts so many calls in about so much time. If first is not nil, it gets their first requests.
func (h *history) load(calls int, within time.Duration, first *node.Node) {
	for range calls {
		c, run := h.randomCall()
		c.next = first
		h.begin(func() { run(c) })
		h.pause(2 * within / time.Duration(calls))
	}
}

func (h *history) randomCall() (*call, func(*call)) {
	c, cost := h.strictCluster, 10+h.random.Int64N(990)
	name, spend := oneOf(c, "credits", "both", "mixed", "plain"), oneOf(c, (*call).reserve, (*call).reserve, (*call).take, (*call).charge)
	recent := fmt.Sprint("c", len(h.calls)/24)
	invoiced := oneOf(c, "credits", "plan")
	switch h.random.IntN(16) {
	case 12, 13, 14, 15:
		return h.newCall(oneOf(c, "plan", "free", "ended"), recent, cost), spend
	case 0, 1, 2: // a balance that is about to run out
		return h.newCall("budget", recent, 8+cost%12), oneOf(c, (*call).reserve, (*call).take)
	case 3, 4: // a usage near zero, at which a refund could stop
		return h.newCall(name, oneOf(c, recent, fmt.Sprint("single", len(h.calls))), cost), spend
	case 5:
		return h.newCall(oneOf(c, "credits", "plain"), "hot", cost), (*call).credit
	case 6:
		if h.invoices.CompareAndSwap(false, true) {
			return h.newCall(invoiced, "invoiced", 0), func(c *call) { c.reset(); h.invoices.Store(false) }
		}
		fallthrough
	case 7: // no takes, whose refund after a reset stops at zero
		return h.newCall(invoiced, "invoiced", cost), oneOf(c, (*call).reserve, (*call).charge)
	}
	return h.newCall(name, "hot", cost), spend
}

func (h *history) blip(m *sim.Machine) {
	h.isolate(m)
	h.load(5, 100*time.Millisecond, m.Node)
	h.load(8, oneOf[time.Duration](h.strictCluster, 1, 2, 5)*time.Second, nil)
}

func (h *history) split(*sim.Machine) {
	for range 3 {
		h.partition()
		h.load(6, 1500*time.Millisecond, nil)
	}
}

// suspend holds back a node's packets, requests and responses, as SIGSTOP does. Its timers still run.
func (h *history) suspend(m *sim.Machine) {
	end := h.Now() + oneOf[time.Duration](h.strictCluster, 900, 1500, 4500)*time.Millisecond
	h.note("pause %s until %v", m.Name, end)
	h.mu.Lock()
	h.paused[m.Node] = end
	h.mu.Unlock()
	connect := func(link memnet.Link) {
		h.Links([]*sim.Machine{m}, h.Machines, link)
		h.Links(h.Machines, []*sim.Machine{m}, link)
	}
	for h.Now() < end {
		connect(delay(end - h.Now()))
		h.load(1, 200*time.Millisecond, nil)
	}
	connect(h.link)
}

func (l *ledger) awaitResume(n *node.Node) {
	l.mu.Lock()
	end := l.paused[n]
	l.mu.Unlock()
	time.Sleep(end - l.Now())
}

func (h *history) handOver(m *sim.Machine) {
	h.mu.Lock()
	h.killed = append(h.killed, m.Node) // its listener closes
	h.mu.Unlock()
	h.stop(m)
	h.load(4, 300*time.Millisecond, nil)
	h.start(m)
}

// crashAfter kills a node that has been cut off for so long.
func (h *history) crashAfter(m *sim.Machine, cutOff time.Duration) {
	h.unshared = append(h.unshared, period{h.Now() - cutOff - 2*time.Second, h.Now()}) // an expiry takes up to 2 s
	h.kill(m)
}

func (h *history) crashOne(m *sim.Machine) {
	h.crashAfter(m, 0)
	h.load(6, 1500*time.Millisecond, nil)
	h.start(m)
}

func (h *history) crashAlone(m *sim.Machine) {
	since := h.Now()
	h.blip(m)
	h.crashAfter(m, h.Now()-since)
	h.start(m)
}

func (h *history) crashAll(*sim.Machine) {
	for _, m := range h.Machines {
		h.crashAfter(m, h.Now()) // there may be no snapshot
	}
	for _, m := range h.Machines {
		h.start(m)
	}
}

func (h *history) loseDisk(m *sim.Machine) {
	h.crashAfter(m, 0)
	m.Wipe()
	h.load(6, 1500*time.Millisecond, nil)
	h.start(m)
}

// restore merges a backup that was made during calls into the running cluster.
func (h *history) restore(m *sim.Machine) {
	file := h.operate(m, "GET", "/-/backup", nil)
	h.load(8, 2*time.Second, nil)
	h.operate(h.victim(), "POST", "/-/restore", file)
}

// restoreOntoEmptyDisks replaces the cluster during calls. They report nothing between the backup and the restore, because that would be lost.
func (h *history) restoreOntoEmptyDisks(m *sim.Machine) {
	h.Net.Default(delay(h.link.Delay))
	for h.closed.Store(true); h.underWay.Load() > 0; {
		h.sleep(20 * time.Millisecond)
	}
	h.sleep(500 * time.Millisecond)
	file := h.operate(h.roles()[0], "GET", "/-/backup", nil)
	for _, m := range h.Machines {
		h.crashAfter(m, 0)
		m.Wipe()
	}
	for _, m := range h.Machines {
		h.start(m)
	}
	h.recover()
	h.operate(m, "POST", "/-/restore", file)
	h.closed.Store(false)
	h.Net.Default(h.link)
}
