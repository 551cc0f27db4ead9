package membership

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// One peer comes, goes and leaves, and the observer restarts and is switched off. No tombstone from
// the peer's absence counts as acknowledged until the peer has settled or is expired, and it is
// expired after exactly the running time.
func TestTombstonesAreHeldForEveryNodeThatMayReturn(t *testing.T) {
	const step = 20 * time.Minute
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, now := new(Service), time.Unix(1_800_000_000, 0)
		peer := gossip.Member{Node: "b", Counter: 1}
		run := func(d time.Duration, isUp bool, hasUntil time.Time) (ran time.Duration, isExpired bool) {
			for ; ran < d && !isExpired; ran += step {
				now = now.Add(step)
				if isUp {
					peer.ProvenAt = now
				}
				v := &gossip.View{At: now, Known: []gossip.Member{peer}}
				if !peer.MayReturn {
					v.Members = v.Known
				}
				isExpired = slices.Contains(s.absent.observe(v, now, step), "b")
				if got := s.Acknowledged().Time(); got.After(hasUntil) {
					t.Fatalf("seed %d: acknowledged until %v, but the peer has only %v", seed, got, hasUntil)
				}
			}
			return ran, isExpired
		}
		for range 10 {
			run(3*settleTime, true, now.Add(3*settleTime))
			if behind := now.Sub(s.Acknowledged().Time()); behind > settleTime+step {
				t.Fatalf("seed %d: the peer is back, but tombstones of %v are held", seed, behind)
			}
			left, away, isExpired := now, time.Duration(0), false
			peer.MayReturn, peer.Counter = random.IntN(2) == 0, peer.Counter+1
			for range random.IntN(5) {
				var ran time.Duration
				if ran, isExpired = run(time.Duration(1+random.IntN(30))*24*time.Hour, false, left); isExpired {
					away += ran - step // the first observation counts no time
					break
				}
				away += ran
				saved := s.SaveState()
				s, now = new(Service), now.Add(time.Duration(random.IntN(60))*24*time.Hour)
				if err := s.LoadState(saved); err != nil {
					t.Fatal(err)
				}
			}
			if isExpired && away != ledger.TombstoneTTL || !isExpired && peer.MayReturn && away > ledger.TombstoneTTL {
				t.Fatalf("seed %d: expired is %v after %v", seed, isExpired, away)
			}
			peer.MayReturn, peer.Counter = false, peer.Counter+1
			if away > 0 && !isExpired {
				run(settleTime-step, true, left)
			}
		}
	}
}
