package reservations

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Reservations and settlements, including repeated and conflicting ones, go to random nodes through partitions and clean restarts. Afterwards, the
// usage on every node must equal exactly the settled usage plus the estimates of the open reservations.
func TestWhatIsBorneIsWhatWasUsed(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) { reserveStory(t, net, seed) })
	})
}

// promise is the test's record of a reservation.
type promise struct {
	id, key    string
	cost, used int64 // used is the largest settlement that was accepted, or -1 if there was none
	until      time.Time
}

// ledger runs random operations on a cluster, and records the usage that they should cause.
type ledger struct {
	t        *testing.T
	rng      *rand.Rand
	net      *memnet.Network
	ms       []*harness.Machine
	up       []bool
	promises []*promise
}

const (
	ledgerKeys = 3
	ledgerBase = 300_000 // tokens taken from each key at the start, so that no refund is ever capped
)

func reserveStory(t *testing.T, net *memnet.Network, seed uint64) {
	l := &ledger{t: t, rng: rand.New(rand.NewPCG(seed, 6)), net: net, ms: reservers(t, net, 4), up: []bool{true, true, true, true}}
	for k := range ledgerKeys {
		l.ms[0].MustTake("llm", fmt.Sprint("key-", k), ledgerBase)
	}
	time.Sleep(2 * time.Second)
	for range 150 {
		l.step()
		time.Sleep(time.Duration(l.rng.IntN(1000)) * time.Millisecond)
	}
	l.net.HealAll()
	for i, m := range l.ms {
		if !l.up[i] {
			m.Launch()
		}
		m.AwaitReady()
	}
	time.Sleep(40 * time.Second) // longer than any short ttl
	l.check()
	harness.StopAll(l.ms...)
}

func (l *ledger) step() {
	i := l.rng.IntN(len(l.ms))
	m, what := l.ms[i], l.rng.IntN(100)
	switch {
	case what < 12:
		l.restart(i)
	case what < 20:
		l.net.Cut(m.Addr, l.ms[l.rng.IntN(len(l.ms))].Addr)
	case what < 24:
		for _, o := range l.ms { // cut the node off from all others
			if o != m {
				l.net.Cut(m.Addr, o.Addr)
			}
		}
	case what < 29:
		l.net.HealAll()
	case !l.up[i] || !m.Node.RestoredAll(): // a node that has not finished its start gets no traffic
	case what < 58 || len(l.promises) == 0:
		p := &promise{key: fmt.Sprint("key-", l.rng.IntN(ledgerKeys)), cost: 1 + l.rng.Int64N(1000), used: -1}
		ttl := time.Hour
		if l.rng.IntN(2) == 0 {
			ttl = time.Duration(1+l.rng.IntN(20)) * time.Second
		}
		out := mustReserve(m, p.key, p.cost, ttl)
		p.id, p.until = out.ID, out.Expires
		l.promises = append(l.promises, p)
	default:
		l.settle(m, l.promises[l.rng.IntN(len(l.promises))])
	}
}

func (l *ledger) settle(m *harness.Machine, p *promise) {
	used := l.rng.Int64N(2000)
	if l.rng.IntN(2) == 0 && p.used >= 0 {
		used = p.used
	}
	_, err := m.Settle(p.id, used)
	var r *api.Refusal
	if errors.As(err, &r) && r.Status == 409 {
		return // this node already has a settlement with another amount
	}
	if err != nil {
		l.t.Fatal(err)
	}
	p.used = max(p.used, used)
}

// restart starts node i if it is down. Otherwise it stops the node, unless another one is already down.
func (l *ledger) restart(i int) {
	if !l.up[i] {
		l.ms[i].Launch()
		l.up[i] = true
		return
	}
	for j, up := range l.up {
		if !up && j != i {
			return
		}
	}
	time.Sleep(time.Duration(l.rng.IntN(2000)) * time.Millisecond)
	l.ms[i].Stop()
	l.up[i] = false
}

func (l *ledger) check() {
	want := map[string]int64{}
	for _, p := range l.promises {
		switch {
		case p.used >= 0:
			want[p.key] += p.used
		case time.Now().Before(p.until):
			want[p.key] += p.cost
		}
	}
	for k := range ledgerKeys {
		key := fmt.Sprint("key-", k)
		for _, m := range l.ms {
			b, err := m.Look("llm", key)
			if err != nil {
				l.t.Fatal(err)
			}
			var sum crdt.Milli
			for _, s := range b.Slots {
				sum += s.Taken - s.Credited
			}
			if got := int64(sum/crdt.Token) - ledgerBase; got != want[key] || sum%crdt.Token != 0 {
				l.t.Errorf("%s: %s bears %d, want %d", m.Config.Node, key, got, want[key])
			}
		}
	}
}
