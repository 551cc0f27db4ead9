package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

const observeEvery = 20 * time.Minute

// observer is a node that watches one peer.
type observer struct {
	*Service
	t    *testing.T
	now  time.Time
	peer gossip.Member
}

// run lets time pass, at most until the peer expires. The peer has the tombstones before hasUntil.
func (o *observer) run(d time.Duration, isUp bool, hasUntil time.Time) (ran time.Duration, isExpired bool) {
	for ; ran < d && !isExpired; ran += observeEvery {
		o.now = o.now.Add(observeEvery)
		if isUp {
			o.peer.ProvenAt = o.now
		}
		v := &gossip.View{At: o.now, Known: []gossip.Member{o.peer}}
		if !o.peer.MayReturn {
			v.Members = v.Known
		}
		isExpired = slices.Contains(o.absent.observe(v, o.now, observeEvery), "b")
		if got := o.Acknowledged().Time(); got.After(hasUntil) {
			o.t.Fatalf("acknowledged until %v, but the peer has only %v", got, hasUntil)
		}
	}
	return ran, isExpired
}

// runWithoutPeer runs a few times, and is switched off in between. It returns the running time.
func (o *observer) runWithoutPeer(random *rand.Rand) (away time.Duration, isExpired bool) {
	left := o.now
	for range random.IntN(5) {
		ran, isExpired := o.run(time.Duration(1+random.IntN(30))*24*time.Hour, false, left)
		if isExpired {
			return away + ran - observeEvery, true // the first observation counts no time
		}
		away += ran
		saved := o.SaveState()
		o.Service, o.now = new(Service), o.now.Add(time.Duration(random.IntN(60))*24*time.Hour)
		if err := o.LoadState(saved); err != nil {
			o.t.Fatal(err)
		}
	}
	return away, false
}

// One peer comes, goes and leaves, and the observer restarts and is switched off. No tombstone from
// the peer's absence counts as acknowledged until the peer has settled or is expired, and it is
// expired after exactly the running time.
func TestTombstonesAreHeldForEveryNodeThatMayReturn(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { playAbsences(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func playAbsences(t *testing.T, random *rand.Rand) {
	o := &observer{Service: new(Service), t: t, now: time.Unix(1_800_000_000, 0), peer: gossip.Member{Node: "b", Counter: 1}}
	for range 10 {
		o.run(3*settleTime, true, o.now.Add(3*settleTime))
		if behind := o.now.Sub(o.Acknowledged().Time()); behind > settleTime+observeEvery {
			t.Fatalf("the peer is back, but tombstones of %v are held", behind)
		}
		left := o.now
		o.peer.MayReturn, o.peer.Counter = random.IntN(2) == 0, o.peer.Counter+1
		away, isExpired := o.runWithoutPeer(random)
		isOverdue := o.peer.MayReturn && away > ledger.TombstoneTTL
		if isExpired && away != ledger.TombstoneTTL || !isExpired && isOverdue {
			t.Fatalf("expired is %v after %v", isExpired, away)
		}
		o.peer.MayReturn, o.peer.Counter = false, o.peer.Counter+1
		if away > 0 && !isExpired {
			o.run(settleTime-observeEvery, true, left)
		}
	}
}
