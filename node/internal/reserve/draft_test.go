package reserve

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/testnet/seeds"
)

// testLeader is a node with a working copy, whose entries are committed when the test says so.
type testLeader struct {
	*node
	t       *testing.T
	working *Draft
	entries []Effects
	applied int
	ids     []string // IDs of the reservations that it has made
}

func newTestLeader(t *testing.T) *testLeader {
	n := quietNode(t, 300, "1/d", 10, func(c *limiter.Config) {
		c.Limits[0].Strict = true
		c.Limits = append(c.Limits, crdt.Definition{Name: "slots", Capacity: 3 * crdt.Token, MaxBuckets: 10, Strict: true, Settings: crdt.Settings{InFlight: true}})
	})
	n.Begin()
	return &testLeader{node: n, t: t, working: n.Reservations.NewDraft()}
}

func (l *testLeader) edit(change func(*Reservations)) {
	e, _ := l.working.Edit(uint64(len(l.entries)+1), func(r *Reservations) { change(r) })
	l.entries = append(l.entries, e)
}

func (l *testLeader) commit(upTo int) {
	for ; l.applied < upTo; l.applied++ {
		if err := l.Reservations.Apply(l.entries[l.applied], time.Now(), true); err != nil {
			l.t.Fatal(err)
		}
	}
	l.working.Release(uint64(l.applied))
	l.Reservations.Tick()
}

func (l *testLeader) asks(limit string, cost int64) []limiter.Ask {
	return []limiter.Ask{{Key: "ann", Decision: limiter.Decision{Limit: l.Find(limit), Cost: cost}}}
}

func (l *testLeader) balances() string {
	return fmt.Sprint(l.LookAt(l.Find("bench"), "ann").Level, l.Reserved(l.Find("bench"), "ann"), l.Reserved(l.Find("slots"), "ann"))
}

// play makes a random request, and returns its result.
func (l *testLeader) play(seed uint64) (result string) {
	random := rand.New(rand.NewPCG(seed, 0))
	l.edit(func(r *Reservations) {
		asks := l.asks("bench", 1+random.Int64N(40))
		switch kind := random.IntN(7); kind {
		case 0:
			result = fmt.Sprint(r.Takes.DrawHere(asks))
		case 1, 2:
			if kind == 2 {
				asks = l.asks("slots", 1)
			}
			if out, _, _ := r.ReserveHere("", asks, time.Minute); out.ID != "" {
				l.ids = append(l.ids, out.ID)
			}
		case 3:
			if len(l.ids) > 0 {
				at := random.IntN(len(l.ids))
				out, err := r.Renew(l.ids[at], time.Minute, func(*limiter.Limit) (int64, error) { return 1, nil })
				l.ids[at], result = out.ID, fmt.Sprint(err)
			}
		default:
			kinds := []limiter.OpKind{limiter.OpTake, limiter.OpRefund, limiter.OpTake}
			op := &limiter.Operation{Kind: kinds[kind-4], Asks: asks, TTL: time.Minute, Key: [12]byte{1, byte(random.IntN(8))}}
			_, err := Keyed{r}.DoHere(op, 0)
			result = fmt.Sprint(op.Allowed, op.Repeat, err)
		}
		result += fmt.Sprint(" ", asks[0].Allowed, asks[0].Level, asks[0].Cost)
	})
	return result
}

// Results must not depend on how many entries are uncommitted, and the node's own table must show
// exactly the committed entries.
func TestWorkingCopyIsIndependentOfCommits(t *testing.T) {
	seeds.Run(t, 30, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			random, prompt, slow := rand.New(rand.NewPCG(seed, 1)), newTestLeader(t), newTestLeader(t)
			after := []string{prompt.balances()}
			for step := 1; step <= 60; step++ {
				request := random.Uint64()
				if got, want := slow.play(request), prompt.play(request); got != want {
					t.Fatalf("step %d: got %s, want %s", step, got, want)
				}
				prompt.commit(step)
				after = append(after, prompt.balances())
				slow.commit(step - random.IntN(10))
				if got, want := slow.balances(), after[slow.applied]; got != want {
					t.Fatalf("step %d: the node shows %s, want %s", step, got, want)
				}
			}
			if held := prompt.working.table.held.Load(); held != 0 {
				t.Errorf("the working copy keeps %d committed records", held)
			}
		})
	})
}

func TestUnpaidAttemptsOfSeveralNodesArePaidOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newTestLeader(t)
		for range 3 {
			time.Sleep(2 * time.Second)
			cutOff := newTestLeader(t)
			op := &limiter.Operation{Kind: limiter.OpCharge, Asks: cutOff.asks("bench", 70), TTL: time.Minute, Key: [12]byte{1}}
			parts, _ := Keyed{cutOff.Reservations}.DoHere(op, 0)
			cutOff.Reservations.Tick()
			if b := cutOff.LookAt(cutOff.Find("bench"), "ann"); b.Used != 0 {
				t.Errorf("a node that is cut off has charged its own bucket with %v", b.Used)
			}

			if _, err := leader.Reservations.MergeLogged(cutOff.Reservations.PackLogged(nil, parts)); err != nil {
				t.Fatal(err)
			}
			leader.Reservations.Tick()
			owed := leader.Reservations.Owed(10)
			leader.edit(func(r *Reservations) { r.Review(owed) })
			leader.commit(len(leader.entries))
			wantLevel(t, leader.node, "ann", 230)
		}
		if slots := leader.LookAt(leader.Find("bench"), "ann").Slots; len(slots) != 1 || slots[0].Credited != 0 {
			t.Errorf("a later attempt has replaced the one that was paid: %+v", slots)
		}
	})
}

// Gossip can deliver the voided attempt before the leader's own. A caller that was told to use a
// new key would be charged twice.
func TestARetryOfAChargeThatTheLeaderHasTakenOverIsARepetition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, cutOff := newTestLeader(t), newTestLeader(t)
		charge := func() (*limiter.Operation, []Part) {
			op := &limiter.Operation{Kind: limiter.OpCharge, Asks: cutOff.asks("bench", 70), TTL: time.Minute, Key: [12]byte{1}}
			parts, _ := Keyed{cutOff.Reservations}.DoHere(op, 0)
			return op, parts
		}
		send := func(from, to *testLeader, parts []Part) {
			if _, err := to.Reservations.MergeLogged(from.Reservations.PackLogged(nil, parts)); err != nil {
				t.Fatal(err)
			}
			to.Reservations.Tick()
		}
		_, parts := charge()
		send(cutOff, leader, parts)
		owed := leader.Reservations.Owed(10)
		leader.edit(func(r *Reservations) { r.Review(owed) })
		leader.commit(1)
		cutOff.recordOf(&limiter.Operation{Kind: limiter.OpCharge, Key: [12]byte{1}}, &cutOff.asks("bench", 70)[0]).Void = true

		retry, parts := charge()
		if retry.Repeat != limiter.Again || !cutOff.Reservations.IsUnpaid(retry) {
			t.Errorf("the retry is a %v, or is reported as applied", retry.Repeat)
		}
		send(cutOff, leader, parts)
		wantLevel(t, leader.node, "ann", 230)
	})
}

func TestAFullTableStillAppliesTheLog(t *testing.T) {
	leader := newTestLeader(t)
	leader.edit(func(r *Reservations) { r.ReserveHere("", leader.asks("bench", 70), time.Minute) })
	leader.bounds = bounds{}
	leader.commit(1)
	if held := leader.Reserved(leader.Find("bench"), "ann"); held != 70 {
		t.Errorf("%d tokens are reserved, want 70", held)
	}
}
