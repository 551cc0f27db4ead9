package refill

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
)

// Whatever peers claim, and however the speed changes, readings between ticks never fall and stay
// close to the ticks. So they cannot add refill in the long run.
func TestInterpolatedReadingsStayCloseToTheTicks(t *testing.T) {
	const most = 100 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 2))
		w := newWorld(t, 3)
		n := w.nodes[0]
		n.MaxInterpolation = most
		time.Sleep(time.Until(w.now))
		var last crdt.Readings
		for step := range 3000 {
			switch step % 1000 {
			case 100:
				w.cut([]int{0}, []int{1, 2})
			case 600:
				w.heal()
			}
			time.Sleep(round)
			w.pass(round)
			for p := range crdt.Policy(crdt.Policies) {
				if rng.IntN(10) == 0 {
					n.Overtake(p, n.Reading(p)+crdt.Instant(rng.Int64N(int64(time.Second))))
				}
				now := n.Interpolate(p)
				if lead := time.Duration(now - n.Reading(p)); now < last[p] || lead < 0 || lead > most {
					t.Fatalf("step %d, policy %d: %d follows %d, and leads by %v", step, p, now, last[p], lead)
				}
				last[p] = now
			}
		}
	})
}
