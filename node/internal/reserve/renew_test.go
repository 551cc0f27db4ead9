package reserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/limiter"
)

func used(n int64) func(*limiter.Limit) (int64, error) {
	return func(*limiter.Limit) (int64, error) { return n, nil }
}

// A renewal counts the usage so far, and keeps the rest of the estimate reserved, so the bucket
// pays no more than before unless the usage exceeds the estimate. A repeated renewal returns the
// same ID, and the larger usage counts.
func TestARenewalKeepsTheRestOfTheEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		id := mustReserve(t, n, "alice", 100, time.Minute).ID
		renewed := ""
		for _, c := range []struct{ used, left int64 }{{30, 900}, {30, 900}, {40, 890}} {
			out, err := n.Renew(id, time.Minute, used(c.used))
			if err != nil || renewed != "" && out.ID != renewed {
				t.Fatalf("%+v, %v; before it was %s", out, err, renewed)
			}
			renewed = out.ID
			if time.Until(out.Expires) < time.Minute || time.Until(out.Expires) >= 2*time.Minute {
				t.Errorf("it ends in %v", time.Until(out.Expires))
			}
			if b, _ := n.Look("bench", "alice"); b.Level.Whole() != c.left {
				t.Errorf("after %d used, %d are left, want %d", c.used, b.Level.Whole(), c.left)
			}
		}
		n.Take("bench", "alice", 890) // empties the bucket, which must not stop the renewal
		last, err := n.Renew(renewed, time.Minute, used(500))
		if err != nil {
			t.Fatal(err)
		}
		mustSettle(t, n, last.ID, 0)
		if b, _ := n.Look("bench", "alice"); b.Used.Tokens() != 890+40+500 {
			t.Errorf("%v are used", b.Used.Tokens())
		}
		_, err = n.Renew(last.ID, time.Minute, used(0))
		wantRefusal(t, err, 503, "was already settled")
		_, err = n.Renew(last.ID, time.Hour, used(0))
		wantRefusal(t, err, 400, "(1s to 30m0s)")
	})
}

func TestAnEstimateOfZeroNeedsATokenAndHoldsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		n.Take("bench", "alice", 989)
		renewed, err := n.Renew(mustReserve(t, n, "alice", 10, time.Minute).ID, time.Minute, used(10))
		if err != nil {
			t.Fatal(err)
		}
		wantLevel(t, n, "alice", 1)
		unused, busy := mustReserve(t, n, "alice", 0, time.Minute), mustReserve(t, n, "alice", 0, time.Minute)
		mustReserve(t, n, "alice", 0, time.Second) // this one expires without a settlement
		if held := n.Reserved(n.Find("bench"), "alice"); held != 0 {
			t.Errorf("%d tokens are reserved", held)
		}
		mustSettle(t, n, renewed.ID, 0)
		mustSettle(t, n, unused.ID, 0)
		time.Sleep(3 * time.Second)
		n.Reservations.Tick()
		wantLevel(t, n, "alice", 1)
		if out := mustSettle(t, n, busy.ID, 1); out.Estimate.Cost != 0 || !out.Applied {
			t.Errorf("%+v", out)
		}
		if out, err := n.Reserve("bench", "alice", 0, time.Minute); err != nil || out.Take.Allowed {
			t.Errorf("with nothing left: %+v, %v", out, err)
		}
	})
}

// A node's clock shows the time of its last tick, which can be in the previous second.
func TestARenewalLastsItsTTLDespiteAStaleClock(t *testing.T) {
	const ttl, stale = 2 * time.Second, 100 * time.Millisecond
	for after := time.Duration(0); after < ttl; after += stale / 2 {
		synctest.Test(t, func(t *testing.T) {
			n := reserver(t)
			id := mustReserve(t, n, "alice", 100, time.Minute).ID
			time.Sleep(after)
			n.Wall = func() time.Time { return time.Now().Add(-stale) }
			if _, err := n.Renew(id, ttl, used(0)); err != nil {
				t.Fatal(err)
			}
			n.Wall = time.Now
			for _, c := range []struct {
				sleep time.Duration
				held  int64
			}{{ttl, 100}, {ttl + time.Second, 0}} {
				time.Sleep(c.sleep)
				n.Reservations.Tick()
				if held := n.Reserved(n.Find("bench"), "alice"); held != c.held {
					t.Errorf("renewed after %v: %d tokens are reserved, want %d", after, held, c.held)
				}
			}
		})
	}
}

// remoteCoordinator is a fake leader of strict limits on another node. Once it is elected, it
// confirms every operation.
type remoteCoordinator struct {
	limiter.Coordinator
	elected bool
	parts   int // number of parts in the last operation
}

func (c *remoteCoordinator) Forward(op *limiter.Operation) bool {
	op.Allowed, c.parts = c.elected, len(op.Reservations)
	return c.elected
}

func (c *remoteCoordinator) Available() bool   { return c.elected }
func (c *remoteCoordinator) Coordinates() bool { return false }

// A reservation has a record for an ordinary limit and one for a strict limit. After a crash of all
// nodes, a node may have only the first until a leader is elected, however long that takes.
func TestARenewalWaitsForAStrictPartUntilAfterAnElection(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			group := func(c *limiter.Config) {
				c.Limits[0].Groups, c.Limits[0].Amount = []string{"chat"}, "tokens"
				c.Limits = append(c.Limits, c.Limits[0])
				c.Limits[1].Name = "credits"
			}
			coordinator, peer := new(remoteCoordinator), quietNode(t, 1000, "1/d", 10, group)
			n := quietNode(t, 1000, "1/d", 10, group, func(c *limiter.Config) { c.Limits[1].Strict, c.Coordinator = true, coordinator })
			peer.Node = "edge-2"
			peer.Begin()
			n.Begin()
			made, err := peer.ReserveScreened("chat", []limiter.Ask{
				{Key: "ann", Decision: limiter.Decision{Limit: peer.Find("bench"), Cost: 100}},
				{Key: "ann", Decision: limiter.Decision{Limit: peer.Find("credits"), Cost: 100}},
			}, time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			deliver := func(limit string) {
				base, _ := peer.parseID(made.ID, time.Now().Unix())
				_, batch := peer.Reservations.PackLogged(nil, []Part{peer.partID(base, "chat", limit)})
				if _, err := n.Reservations.StoreStrict(batch); err != nil {
					t.Fatal(err)
				}
			}
			renewAfter := func(d time.Duration) error {
				n.clock.Local.Add(int64(d))
				n.Reservations.Tick()
				_, err := n.Renew(made.ID, time.Minute, used(30))
				return err
			}
			deliver("bench")
			wantRefusal(t, renewAfter(3*n.Quiet), 503, "has not reached this node")
			coordinator.elected = true
			wantRefusal(t, renewAfter(n.Quiet/2), 503, "has not reached this node")
			var want int // a part that never arrives does not hold up the others
			if arrives {
				deliver("credits")
				want = 2
			}
			err = renewAfter(n.Quiet)
			if err != nil || coordinator.parts != want {
				t.Errorf("the leader renews %d parts, want %d (%v)", coordinator.parts, want, err)
			}
		})
	}
}
