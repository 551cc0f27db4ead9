package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// After random faults, a strict quota counts exactly what its callers have used, and an ordinary
// one differs only by calls that met a crash. OPENCLAW_LONG=1 plays 1,000 histories. A seed does
// not fix the order of goroutines, so replay one with -count=20.
//
// Callers send takes, refunds, reservations, renewals, charges, credits, top-ups, revocations and
// invoices to three or five nodes over HTTP, with idempotency keys, and retry as the guides say.
// One response in eight is lost. Every node's strict usage and top-ups must equal the callers' own
// ledger. An ordinary quota may also differ by the calls that met a long absence.
//
// Each history has two faults of the network, processes or disks, which begin while requests are in
// flight. Some outages last longer than idempotency keys are remembered. A sync of the log takes 1,
// 5 or 60 ms. A power failure truncates the log and the journal to their synced sizes, and leaves
// other files as they are.
func TestUsageEqualsTheLedger(t *testing.T) {
	count := 10
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		playHistory(t, seed, func(h *history) {
			h.newCall("mixed", "hot", 100_000).charge() // start with a large usage, because a credit cannot take the usage below zero
			h.sleep(time.Second)
			h.run(h.randomCall)
		})
	})
}

// history is one run of random calls and faults against a ledger.
type history struct {
	*ledger
	seed     uint64
	link     memnet.Link
	nextCall func() (*call, func(*call))
}

func playHistory(t *testing.T, seed uint64, story func(h *history)) {
	nodes := 3
	if seed%7 == 0 {
		nodes = 5
	}
	playLedger(t, seed, nodes, func(l *ledger) {
		c := l.strictCluster
		link := memnet.Link{Delay: oneOf[time.Duration](c, 1, 10, 40) * time.Millisecond, Jitter: oneOf[time.Duration](c, 0, 5, 20) * time.Millisecond,
			Loss: oneOf(c, 0, 0, 0.05), Duplicate: oneOf(c, 0, 0.1), Reorder: oneOf(c, 0, 0.1)}
		story(&history{ledger: l, seed: seed, link: link})
	})
}

// run injects two faults. Each begins while its victim has requests in flight.
func (h *history) run(nextCall func() (*call, func(*call))) {
	h.nextCall, h.lossy = nextCall, true
	h.Net.Default(h.link)
	h.note("%+v", h.link)
	h.useSlowDisks()
	for _, fault := range h.chooseFaults() {
		m := h.victim()
		h.load(8, 400*time.Millisecond, nil)
		h.load(6, 2*h.link.Delay, m.Node)
		fault(m)
		h.note("heal")
		h.HealAll()
		h.load(6, time.Second, nil)
		h.recover()
	}
}

func (h *history) chooseFaults() []func(*sim.Machine) {
	c := h.strictCluster
	faults := []func(*sim.Machine){h.blip, h.blip, h.suspend, h.suspend, h.split, h.split, h.handOver, h.crashOne, h.crashAlone, h.crashAll,
		h.blackout, h.longOutage, h.loseDisk, h.loseDiskInPartition, h.replaceMember, h.restore}
	// Only the first fault may be restoreOntoEmptyDisks. After an earlier fault, the backup might
	// lack some usage of ordinary quotas.
	first, second := oneOf(c, append(faults, h.restoreOntoEmptyDisks)...), oneOf(c, faults...)
	if h.seed%25 == 5 { // this fault takes as long to simulate as ten other histories
		second = h.longAbsence
	}
	return []func(*sim.Machine){first, second}
}

// load starts the given number of calls, spread over roughly the given duration. If a node is
// given, each call sends its first request to that node.
func (h *history) load(calls int, within time.Duration, first *inside.Node) {
	for range calls {
		c, run := h.nextCall()
		c.next = first
		h.begin(func() { run(c) })
		h.pause(2 * within / time.Duration(calls))
	}
}

func (h *history) randomCall() (*call, func(*call)) {
	c, cost := h.strictCluster, 10+h.traffic.Int64N(990)
	name, spend := requestOneOf(c, "credits", "both", "mixed", "plain"), requestOneOf(c, (*call).reserve, (*call).reserve, (*call).take, (*call).charge)
	recent := fmt.Sprint("c", len(h.calls)/24)
	billed := requestOneOf(c, "credits", "credits", "plan")
	switch h.traffic.IntN(22) {
	case 0, 1, 2: // a balance that is about to run out
		return h.newCall("budget", recent, 8+cost%12), requestOneOf(c, (*call).reserve, (*call).take)
	case 3, 4: // a key whose usage is near zero, where a refund could be cut short
		return h.newCall(name, requestOneOf(c, recent, fmt.Sprint("single", len(h.calls))), cost), spend
	case 5:
		return h.newCall(requestOneOf(c, "credits", "plain"), "hot", cost), (*call).credit
	case 6, 7, 8:
		return h.newCall(billed, invoiced, 0), (*call).reset
	case 9, 10, 11, 12:
		return h.newCall(billed, invoiced, cost), requestOneOf(c, spend, spend, (*call).takeAndRefund)
	case 13, 14:
		return h.newCall("plan", requestOneOf(c, recent, invoiced), cost), requestOneOf(c, (*call).topUp, (*call).topUp, (*call).topUpAndRevoke)
	case 15, 16, 17, 18:
		return h.newCall(requestOneOf(c, "plan", "free", "ended"), recent, cost), spend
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

func (l *ledger) awaitResume(n *inside.Node) {
	l.mu.Lock()
	end := l.paused[n]
	l.mu.Unlock()
	time.Sleep(end - l.Now())
}

func (h *history) handOver(m *sim.Machine) {
	h.shutDown(m)
	h.load(4, 300*time.Millisecond, nil)
	h.start(m)
}

func (h *history) shutDown(m *sim.Machine) {
	h.mu.Lock()
	h.killed = append(h.killed, m.Node) // its listener closes
	h.mu.Unlock()
	h.stop(m)
}

// replaceMember adds a node, and stops another for good once the new one is ready.
func (h *history) replaceMember(m *sim.Machine) {
	added := h.AddNamed(fmt.Sprintf("%c%02d", oneOf(h.strictCluster, 'a', 'z'), len(h.Machines)), "r")
	h.startWith(added, h.roles()...)
	h.load(6, time.Second, nil)
	h.awaitReady(added)
	h.load(6, 2*h.link.Delay, m.Node)
	h.shutDown(m)
}

// risk records that the usage of ordinary quotas during the last d may be lost, so that the final
// comparison tolerates it.
func (h *history) risk(d time.Duration) {
	h.unshared = append(h.unshared, period{h.Now() - d - 2*time.Second, h.Now()}) // an expiry takes up to 2 s
}

// crashAfter kills a node or cuts its power. cutOff is how long the node has been partitioned,
// during which its ordinary usage may be lost.
func (h *history) crashAfter(m *sim.Machine, cutOff time.Duration) {
	h.risk(cutOff)
	oneOf(h.strictCluster, h.kill, h.cutPower)(m)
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

// crashEvery ends all nodes at the same moment, and returns them in a random order.
func (h *history) crashEvery(crash func(*sim.Machine)) []*sim.Machine {
	h.risk(h.Now()) // there may be no snapshot
	all := h.shuffled()
	for _, m := range all {
		crash(m)
	}
	return all
}

func (c *strictCluster) startEach(machines []*sim.Machine) {
	for _, m := range machines {
		c.start(m)
	}
}

func (h *history) crashAll(*sim.Machine) { h.startEach(h.crashEvery(h.kill)) }

// blackout cuts the power of all nodes. A bare majority returns first.
func (h *history) blackout(*sim.Machine) {
	all := h.crashEvery(h.cutPower)
	majority := len(all)/2 + 1
	h.startEach(all[:majority])
	h.load(6, oneOf[time.Duration](h.strictCluster, 1, 8)*time.Second, nil)
	h.startEach(all[majority:])
}

// outlastsRecords is longer than a healthy cluster remembers a key or a reservation.
const outlastsRecords = keyTTL + reservations.Kept + 70*time.Second

// longOutage leaves all nodes down, and their callers waiting, for longer than records last.
func (h *history) longOutage(*sim.Machine) {
	all := h.crashEvery(h.cutPower)
	h.closed.Store(true)
	time.Sleep(outlastsRecords)
	h.startEach(all)
	h.closed.Store(false)
}

// longAbsence keeps a node away, with what it has accepted alone, for longer than records last.
func (h *history) longAbsence(m *sim.Machine) {
	since := h.Now()
	h.blip(m)
	h.risk(h.Now() - since)
	if oneOf(h.strictCluster, true, false) {
		h.kill(m)
		defer h.start(m)
	}
	h.sleep(time.Second)
	time.Sleep(outlastsRecords)
}

// loseDiskInPartition loses the disk of a node on either side of a partition.
func (h *history) loseDiskInPartition(m *sim.Machine) {
	since := h.Now()
	h.blip(m)
	lost := oneOf(h.strictCluster, m, h.victim())
	h.crashAfter(lost, h.Now()-since)
	h.wipe(lost)
	h.HealAll()
	h.load(3, time.Second, nil)
	h.start(lost)
}

func (h *history) loseDisk(m *sim.Machine) {
	h.crashAfter(m, 0)
	h.wipe(m)
	h.load(6, 1500*time.Millisecond, nil)
	h.start(m)
}

// restore merges a backup that was made during calls into the running cluster.
func (h *history) restore(m *sim.Machine) {
	file := h.operate(m, "GET", "/-/backup", nil)
	h.load(8, 2*time.Second, nil)
	h.operate(h.victim(), "POST", "/-/restore?merge=true", file)
}

// restoreOntoEmptyDisks backs the cluster up, wipes all disks and restores the backup, while calls
// are in progress. The callers pause between the backup and the restore, because their requests in
// that time would be lost.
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
	h.operate(m, "POST", "/-/restore?merge=true", file)
	h.closed.Store(false)
	h.Net.Default(h.link)
}
