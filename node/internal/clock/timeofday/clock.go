// Package timeofday provides the time of day that the nodes agree on: the median of the wall clocks
// of all reachable nodes. A single wrong clock therefore does not shift midnight for any node.
package timeofday

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// Config holds the dependencies of a Clock. It must not change after the first use.
type Config struct {
	Wall   func() time.Time // this node's wall clock
	Refill *refill.Clock
	View   func() *gossip.View
	Lease  time.Duration
}

// Clock is this node's estimate of the agreed time. Tick updates it, and must be called from a
// single goroutine.
type Clock struct {
	Config
	known  atomic.Bool
	offset atomic.Int64 // agreed Unix time minus Refill.Local, in nanoseconds
	shift  atomic.Int64 // a copy of the field ahead, for readers on other goroutines

	own         int64         // this node's wall clock minus Refill.Local at the last Tick, in nanoseconds
	ahead       time.Duration // how far the median clock is ahead of this node's wall clock
	looked      time.Time     // wall time at which the median was last computed
	met         bool          // whether the field ahead was computed from the clocks of a majority
	unknown     int64         // value of Refill.Local when the time became unknown
	corrections int
}

// lookEvery is how often a node recomputes the median of the clocks.
const lookEvery = time.Second

// Tick updates the clock, and returns the time and the number of corrections so far. When that
// number grows, earlier decisions that depended on the time may be wrong.
func (c *Clock) Tick() (now time.Time, corrections int) {
	// Both are as of the refill clock's tick, because the process may have stalled since then.
	wall, local := c.Wall().Add(-c.Refill.SinceTick()), c.Refill.Local.Load()
	own := wall.UnixNano() - local
	if c.own != 0 && time.Duration(own-c.own).Abs() > time.Second { // somebody has set our clock, or the machine was asleep
		c.known.Store(false)
		c.unknown, c.looked = local, wall // the peers' clock offsets were measured before the jump, so wait for new ones
	}
	c.own = own
	if passed := wall.Sub(c.looked); passed < 0 || passed >= lookEvery {
		ahead, known := c.middle()
		switch {
		case known:
			if !c.met || !c.known.Load() {
				c.corrections++
			}
			c.looked = wall
			c.ahead = ahead
			c.met = true
			c.known.Store(true)
		case !c.known.Load() && local-c.unknown > int64(2*c.Lease): // too few peers are reachable, so use our own clock
			c.corrections++
			c.ahead, c.met = 0, false
			c.known.Store(true)
		}
	}
	now = wall.Add(c.ahead)
	c.shift.Store(int64(c.ahead))
	c.offset.Store(now.UnixNano() - local)
	return now, c.corrections
}

// middle returns how far the median clock is ahead of ours. With an even number of clocks, all
// nodes pick the earlier of the two in the middle. known is false unless this node can see more
// than half of the clocks, so a node that is cut off keeps its previous offset. The clocks of
// non-voters do not count.
func (c *Clock) middle() (_ time.Duration, known bool) {
	v, a := c.View(), c.Refill.State.Load()
	ahead := []time.Duration{0}
	counted := a.Members - a.Absent()
	ownCounts := true
	for _, m := range a.Expected(v) {
		if m.NonVoter {
			counted--
			ownCounts = ownCounts && m.Node != v.Self
		}
	}
	for i := range v.Members {
		m := &v.Members[i]
		if m.Node == v.Self || m.NonVoter {
			continue
		}
		if i < refill.MaxMembers && a.Reach.Has(i) && m.RTT > 0 {
			ahead = append(ahead, m.Skew)
		}
	}
	clocks := len(ahead)
	if !ownCounts {
		clocks--
	}
	known = a.Members > 0 && 2*clocks > counted
	if (!c.met || !ownCounts) && len(ahead) > 1 {
		ahead = ahead[1:] // leave out our own clock: a node that has just joined, or does not vote, follows its peers
	}
	slices.Sort(ahead)
	return ahead[(len(ahead)-1)/2], known
}

// Known reports whether the time is usable: the nodes agree on it, or this node has given up
// waiting for the others.
func (c *Clock) Known() bool { return c.known.Load() }

// Now returns the agreed time, as of the last Tick.
func (c *Clock) Now() time.Time {
	offset := c.offset.Load()
	if offset == 0 {
		return c.Wall() // Tick has not run yet
	}
	return time.Unix(0, c.Refill.Local.Load()+offset)
}

// Precise returns the agreed time, and whether it is Known. Unlike Now, it reads the system clock,
// so it is also right if the process has been paused since the last Tick.
func (c *Clock) Precise() (now time.Time, known bool) {
	return c.Wall().Add(time.Duration(c.shift.Load())), c.Known()
}

// Until returns the duration until t, as of the last Tick. Denied takes call it, and it runs in a
// third of the time of Now followed by Sub.
func (c *Clock) Until(t time.Time) time.Duration {
	offset := c.offset.Load()
	if offset == 0 {
		return t.Sub(c.Wall())
	}
	return time.Duration(t.UnixNano() - c.Refill.Local.Load() - offset)
}
