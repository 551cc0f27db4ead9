package timeofday

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// world is a node with two peers, whose clocks are ahead of its own.
type world struct {
	Clock
	wall  time.Time
	view  gossip.View
	state refill.Authority
}

func newWorld(ahead ...time.Duration) *world {
	w := &world{wall: time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC), view: gossip.View{Self: "a", Members: []gossip.Member{{Node: "a"}}}}
	for i, d := range ahead {
		w.view.Members = append(w.view.Members, gossip.Member{Node: string(rune('b' + i)), RTT: 1, Skew: d})
	}
	w.Config = Config{Wall: func() time.Time { return w.wall }, Refill: refill.New(refill.Config{}), View: func() *gossip.View { return &w.view }, Lease: 3 * time.Second}
	w.reach(len(w.view.Members))
	return w
}

// reach makes the node reach the first n members.
func (w *world) reach(n int) {
	w.state = refill.Authority{Members: len(w.view.Members), Reachable: n}
	for i := range n {
		w.state.Reach.Add(i)
	}
	w.Refill.State.Store(&w.state)
}

func (w *world) pass(d time.Duration) {
	for range d / time.Second {
		w.wall = w.wall.Add(time.Second)
		w.Refill.Local.Add(int64(time.Second))
		w.Tick()
	}
}

func (w *world) want(t *testing.T, what string, known bool, ahead time.Duration) {
	t.Helper()
	if got := w.Now().Sub(w.wall); w.Known() != known || got != ahead {
		t.Errorf("%s: known %v, %v ahead of the wall clock, want %v, %v", what, w.Known(), got, known, ahead)
	}
}

func TestTheClockInTheMiddleHolds(t *testing.T) {
	for _, c := range []struct {
		others []time.Duration
		ahead  time.Duration
	}{
		{nil, 0},
		{[]time.Duration{time.Second, 24 * time.Hour}, time.Second},
		{[]time.Duration{-time.Hour, -time.Hour}, -time.Hour},                   // this node's own clock is the wrong one
		{[]time.Duration{2 * time.Second, 0, time.Hour, 0}, 0},                  // five clocks
		{[]time.Duration{2 * time.Minute, time.Hour, time.Minute}, time.Minute}, // of four clocks, the earlier of the middle two
	} {
		w := newWorld(c.others...)
		w.pass(3 * time.Second)
		w.want(t, "in the middle", true, c.ahead)
	}
}

// The clock of a node that reaches no peer is changed. The time is then unknown until the node
// reaches its peers, or for two leases.
func TestAClockThatWasSet(t *testing.T) {
	w := newWorld(0, 0)
	w.pass(3 * time.Second)
	_, before := w.Tick()
	w.reach(1)
	w.wall = w.wall.Add(time.Hour)
	w.pass(3 * time.Second)
	w.want(t, "nobody to ask", false, 0)
	w.view.Members[1].Skew, w.view.Members[2].Skew = -time.Hour, -time.Hour
	w.reach(3)
	w.pass(2 * time.Second)
	w.want(t, "the others know", true, -time.Hour)
	if _, now := w.Tick(); now != before+1 {
		t.Errorf("%d corrections, want one", now-before)
	}
	w.reach(1)
	w.wall = w.wall.Add(time.Hour)
	w.pass(8 * time.Second)
	w.want(t, "alone for two leases", true, 0)
}

// A process can stall anywhere, also between the ticks of its two clocks.
func TestAStallIsNoJumpOfTheClock(t *testing.T) {
	stalls := []time.Duration{0, 900 * time.Millisecond, 1100 * time.Millisecond, time.Hour}
	for _, before := range stalls {
		for _, between := range stalls {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				w.Wall, w.Refill.MaxInterpolation = time.Now, time.Second
				tick := func(before, between time.Duration) (corrections int) {
					time.Sleep(50*time.Millisecond + before)
					began := time.Now()
					w.Refill.Tick(began, &w.view)
					w.reach(1)
					if ahead := w.Now().Sub(began); ahead > 0 {
						t.Errorf("the time is %v ahead", ahead)
					}
					time.Sleep(between)
					_, corrections = w.Tick()
					return corrections
				}
				want := tick(0, 0)
				for _, stall := range [][2]time.Duration{{before, between}, {}} {
					if got := tick(stall[0], stall[1]); got != want || !w.Known() {
						t.Errorf("after stalls of %v and %v: %d corrections, known %v", before, between, got-want, w.Known())
					}
				}
			})
		}
	}
}
