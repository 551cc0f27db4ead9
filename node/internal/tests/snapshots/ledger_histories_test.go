package snapshots

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// In each history, callers take, reserve and settle on one to five nodes. Then all nodes end, one
// of them between two writes to a store, and most histories lose all disks. The new nodes are
// compared with the callers' ledger:
//
//   - As soon as a node is ready, it has all usage that was stored for longer than the store's lag.
//   - Once the reservations have expired, it has all usage up to the last completed snapshot, and
//     none that was not used.
//
// OPENCLAW_LONG=1 plays 1,000 histories. A seed does not determine the nodes' own random choices,
// so use -count to repeat one that failed.
func TestRestoresMatchTheCallersLedger(t *testing.T) {
	seeds.Run(t, 100, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			s := newBilling(t, net, seed)
			s.play()
			if t.Failed() {
				t.Logf("%v\n%s", s.cluster, strings.Join(s.log, "\n"))
			}
		})
	})
}

const (
	callTTL = 20 * time.Second
	// spread is how long a change takes to reach the node that stores it. A settlement goes to the
	// reservation's owner first.
	spread = 4 * round
)

// billing is a cluster, and the callers that use it.
type billing struct {
	*cluster
	began  time.Time
	ledger ledger
	open   []call
	stored []storedUpTo // oldest first
	log    []string

	hasDisks bool // the latest restore found them
}

// call is a reservation that has not been settled.
type call struct {
	customer
	id  string
	due time.Time
}

// storedUpTo says that at some time, all nodes had completed snapshots that began at upTo or later.
type storedUpTo struct{ at, upTo time.Time }

func newBilling(t *testing.T, net *memnet.Network, seed uint64) *billing {
	rng := rand.New(rand.NewPCG(seed, 2))
	c := &cluster{t: t, rng: rng, net: net}
	c.chooseStores()
	every, nodes := pick(rng, 2*time.Second, 5*time.Second), pick(rng, 1, 1, 1, 2, 2, 3, 3, 3, 4, 5)
	for i := range nodes {
		m := harness.NewMachine(t, net, i, nodetest.Disk(t))
		m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(1, ledgerLimits))
		m.Config.RoundRegion, m.Config.RoundWAN, m.Config.Tick = round, round, round/2
		m.Config.Persist.SnapshotEvery = every
		m.Config.Persist.ReconcileEvery = 20 * time.Second
		if i > 0 {
			m.Config.Join = []string{c.hosts[0].Addr}
		}
		c.hosts = append(c.hosts, &host{Operator: harness.NewOperator(m), disk: newMemory("disk", 0, rng.Uint64())})
	}
	return &billing{cluster: c, began: time.Now(), ledger: ledger{}}
}

func (s *billing) logf(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("%7.2fs ", time.Since(s.began).Seconds())+fmt.Sprintf(format, args...))
}

func (s *billing) play() {
	defer func() {
		for _, h := range s.running() {
			h.stop()
		}
	}()
	s.startAll()
	s.awaitLeader()
	for _, c := range allCustomers() {
		s.take(s.hosts[0], c, usedBefore)
	}
	s.serve(s.lag() + 8*time.Second)
	for i := pick(s.rng, 1, 1, 1, 2); i > 0 && !s.t.Failed(); i-- {
		s.disturb()
		s.serve(time.Duration(s.rng.IntN(20_000)) * time.Millisecond)
		s.endAll()
		s.restoreAll()
	}
	s.expectNoReportedLoss()
}

func allCustomers() (all []customer) {
	for _, target := range targetNames {
		for i := range ledgerKeys {
			all = append(all, customer{target, org(i)})
		}
	}
	return all
}

func (s *billing) startAll() {
	for _, h := range s.hosts {
		s.start(h)
	}
}

// awaitLeader waits until all nodes are ready, and strict limits decide.
func (s *billing) awaitLeader() {
	for began := time.Now(); ; time.Sleep(round) {
		if s.isWhole() && strings.HasPrefix(s.hosts[0].Send("POST /v1/take/strict/probe?tokens=1"), "200") {
			return
		}
		if time.Since(began) > 3*time.Minute {
			s.t.Fatalf("the cluster does not decide\n%v\n%s", s.cluster, strings.Join(s.log, "\n"))
		}
	}
}

// serve makes calls for a while, or until a node has died in a store operation.
func (s *billing) serve(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Duration(s.rng.Int64N(int64(round)))) {
		if slices.ContainsFunc(s.running(), func(h *host) bool { return h.process.isDead() }) {
			return
		}
		s.noteSnapshots()
		for len(s.open) > 0 && time.Now().After(s.open[0].due) {
			s.settle(pick(s.rng, s.serving()...))
		}
		h, c := pick(s.rng, s.serving()...), customer{pick(s.rng, targetNames...), org(s.rng.IntN(ledgerKeys))}
		if s.rng.IntN(4) == 0 {
			s.take(h, c, 1+s.rng.Int64N(9))
		} else {
			s.reserve(h, c)
		}
	}
}

// use sends a request that counts tokens, and enters it into the ledger.
func (s *billing) use(h *host, c customer, tokens int64, request string) {
	status := h.Send(request)[:3]
	u := use{tokens: tokens}
	if status == "200" {
		u.confirmed = time.Now()
	}
	s.ledger[c] = append(s.ledger[c], u)
}

func (s *billing) take(h *host, c customer, tokens int64) {
	s.use(h, c, tokens, fmt.Sprintf("POST /v1/charge/%s?org=%s&tokens=%d", c.target, c.key, tokens))
}

func (s *billing) reserve(h *host, c customer) {
	_, body, _ := strings.Cut(h.Send(fmt.Sprintf("POST /v1/reserve/%s?org=%s&tokens=%d&ttl=%v", c.target, c.key, estimate, callTTL)), "{")
	var reserved struct{ ID string }
	if json.Unmarshal([]byte("{"+body), &reserved) == nil && reserved.ID != "" && s.rng.IntN(10) > 0 { // some callers never settle
		s.open = append(s.open, call{c, reserved.ID, time.Now().Add(3 * time.Second)})
	}
}

func (s *billing) settle(h *host) {
	c, tokens := s.open[0], 1+s.rng.Int64N(9)
	s.open = s.open[1:]
	s.use(h, c.customer, tokens, fmt.Sprintf("POST /v1/settle/%s?tokens=%d", c.id, tokens))
}

// noteSnapshots records how far the snapshots of all nodes have got.
func (s *billing) noteSnapshots() {
	if n := len(s.stored); n > 0 && time.Since(s.stored[n-1].at) < time.Second || !s.isWhole() {
		return
	}
	upTo := time.Now()
	for _, h := range s.hosts {
		if last := h.Stats().Store.LastSnapshot; last.Before(upTo) {
			upTo = last
		}
	}
	s.stored = append(s.stored, storedUpTo{time.Now(), upTo})
}

// storedAt returns the time before which all acknowledged usage had been stored at a given time.
func (s *billing) storedAt(at time.Time) (upTo time.Time) {
	for _, st := range s.stored {
		if !st.at.After(at) && st.upTo.After(upTo) {
			upTo = st.upTo
		}
	}
	return upTo.Add(-spread)
}

// disturb sometimes leaves values in the stores that only such events do: those of a former owner,
// or in the fallback store.
func (s *billing) disturb() {
	switch n := s.rng.IntN(8); {
	case n < 2 && len(s.hosts) > 2:
		h := pick(s.rng, s.hosts...)
		s.logf("%s stops", h.Config.Node)
		h.stop()
		s.serve(8 * time.Second)
		s.start(h)
		s.awaitLeader()
		s.serve(8 * time.Second)
		if n == 0 {
			s.logf("all reservations are forgotten")
			s.open = nil
			time.Sleep(6 * time.Minute)
			s.serve(s.lag() + 8*time.Second)
		}
	case n < 4 && s.fallback != nil:
		s.logf("kv is down")
		s.primary.failUntil(time.Now().Add(10 * time.Second))
		s.serve(10 * time.Second)
	}
}

// endAll ends all nodes: cleanly, or in a crash that begins between two writes of one node.
func (s *billing) endAll() {
	if s.rng.IntN(5) == 0 {
		s.logf("all nodes stop")
		for _, h := range s.hosts {
			h.stop()
		}
	} else {
		h := pick(s.rng, s.hosts...)
		h.process.crashAt(1 + s.rng.IntN(pick(s.rng, 4, 20)))
		s.serve(10 * time.Second)
		s.logf("all nodes crash, first %s", h.Config.Node)
		for _, h := range s.hosts {
			h.process.kill()
		}
		for _, h := range s.hosts {
			h.crash()
		}
	}
	s.open = nil // the callers have gone too
	s.hasDisks = s.primary == nil || s.rng.IntN(4) == 0
	if !s.hasDisks {
		s.logf("all disks are lost")
		for _, h := range s.hosts {
			h.Config.DataDir = nodetest.Disk(s.t)
			h.disk = newMemory("disk", 0, s.rng.Uint64())
		}
	}
}

func (s *billing) restoreAll() {
	saved := s.storedAt(time.Now())
	time.Sleep(pick(s.rng, 0, time.Second, 10*time.Second, time.Hour))
	s.logf("all nodes start; the last snapshot covers %.2fs", saved.Sub(s.began).Seconds())
	visible := s.storedAt(time.Now().Add(-s.lag()))
	s.startAll()
	for waiting := slices.Clone(s.hosts); len(waiting) > 0; time.Sleep(round / 5) {
		waiting = slices.DeleteFunc(waiting, func(h *host) bool {
			if isReady, _ := h.Ready(); !isReady {
				return false
			}
			wrong := s.compare(h, visible, false)
			// Two disks, or two reads of KV, can be of different moments. A node may then repeat a
			// refund, which is undone as soon as both are known.
			if len(wrong) > 0 && len(s.hosts) > 1 && (s.hasDisks || s.lag() > 0) {
				time.Sleep(spread)
				wrong = s.compare(h, visible, false)
			}
			s.report(h, "when ready", wrong)
			return true
		})
		if time.Since(s.startedAt) > time.Minute {
			s.t.Fatalf("a node is not ready\n%v\n%s", s.cluster, strings.Join(s.log, "\n"))
		}
	}
	s.awaitLeader()
	time.Sleep(time.Until(s.startedAt.Add(max(callTTL, s.lag()+rereadPause) + 10*time.Second)))
	for _, h := range s.hosts {
		s.report(h, "in the end", s.compare(h, saved, true))
	}
	s.ledger.forgetSince(saved)
	s.serve(s.lag() + 8*time.Second)
}

func (s *billing) report(h *host, when string, wrong []string) {
	for _, what := range wrong {
		s.t.Errorf("%s, %s shows %s", when, h.Config.Node, what)
	}
}

// compare checks that a node has all usage from before a time. If isFinal, it also must have no
// other usage than the callers', and no slot in use.
func (s *billing) compare(h *host, before time.Time, isFinal bool) (wrong []string) {
	for _, c := range allCustomers() {
		least, most := s.ledger.bounds(c, before)
		if c.target == "bucket" {
			least -= 1 + int64(time.Since(s.began)/time.Hour) // its refill
		}
		for _, account := range targets[c.target] {
			used := int64(0)
			for _, limit := range account {
				b, err := h.Look(limit, c.key)
				if err != nil {
					s.t.Fatal(err)
				}
				used += b.Used.Whole()
			}
			if used < least || isFinal && used > most {
				wrong = append(wrong, fmt.Sprintf("%d for %v of %s; the callers have used %d to %d", used, account, c.key, least, most))
			}
		}
		if isFinal && c.target == "group" && h.Reserved(h.Find("slots"), c.key) > 0 {
			wrong = append(wrong, "slots in use for "+c.key)
		}
	}
	return wrong
}
