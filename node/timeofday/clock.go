// Package timeofday is the time on which the nodes agree: that of the wall clock in the middle of all that can be reached. So a wrong
// clock moves nobody's midnight.
package timeofday

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/refill"
)

// Config is set before the first use.
type Config struct {
	Wall   func() time.Time // the clock that this node goes by
	Refill *refill.Clock
	View   func() *gossip.View
	Lease  time.Duration
}

// Clock is the time as this node knows it. Tick sets it, and is called by one goroutine.
type Clock struct {
	Config
	known  atomic.Bool
	offset atomic.Int64 // of Refill.Local, in Unix time

	own         int64         // the wall clock, less Refill.Local
	ahead       time.Duration // the middle clock, of the wall clock
	looked      time.Time     // at the others' clocks
	met         bool          // most of them were seen
	unknown     int64         // of Refill.Local, since when the time has not been known
	corrections int
}

// lookEvery is how often a node looks at the others' clocks.
const lookEvery = time.Second

// Tick sets the clock. It returns how often the time has been corrected: what was decided by it before may be wrong.
func (c *Clock) Tick() (now time.Time, corrections int) {
	wall, local := c.Wall(), c.Refill.Local.Load()
	own := wall.UnixNano() - local
	if c.own != 0 && time.Duration(own-c.own).Abs() > time.Second { // somebody has set our clock, or the machine was asleep
		c.known.Store(false)
		c.unknown, c.looked = local, wall // what we know of the others' is from before
	}
	c.own = own
	if passed := wall.Sub(c.looked); passed < 0 || passed >= lookEvery {
		ahead, known := c.middle()
		switch {
		case known:
			if !c.met || !c.known.Load() {
				c.corrections++
			}
			c.looked, c.ahead, c.met = wall, ahead, true
			c.known.Store(true)
		case !c.known.Load() && local-c.unknown > int64(2*c.Lease): // there is nobody to ask
			c.corrections++
			c.ahead, c.met = 0, false
			c.known.Store(true)
		}
	}
	now = wall.Add(c.ahead)
	c.offset.Store(now.UnixNano() - local)
	return now, c.corrections
}

// middle is how far the middle clock is ahead of ours. Of an even number it is the earlier one, for everybody. A node that knows less than
// half of the clocks cannot tell: a node that is cut off goes on by what it knew before. The clocks of non-voters do not count.
func (c *Clock) middle() (_ time.Duration, known bool) {
	v, a := c.View(), c.Refill.State.Load()
	ahead, counted, ownCounts := []time.Duration{0}, a.Members-a.Absent(), true
	for _, m := range a.Expected(v) {
		if m.NonVoter {
			counted--
			ownCounts = ownCounts && m.Node != v.Self
		}
	}
	for i := range v.Members {
		if m := &v.Members[i]; m.Node != v.Self && !m.NonVoter && i < refill.MaxMembers && a.Reach.Has(i) && m.RTT > 0 {
			ahead = append(ahead, m.Skew)
		}
	}
	clocks := len(ahead)
	if !ownCounts {
		clocks--
	}
	known = a.Members > 0 && 2*clocks > counted
	if (!c.met || !ownCounts) && len(ahead) > 1 {
		ahead = ahead[1:] // the first of the others knows better than a node that has just come
	}
	slices.Sort(ahead)
	return ahead[(len(ahead)-1)/2], known
}

// Known tells whether the nodes agree on the time, or this one is alone.
func (c *Clock) Known() bool { return c.known.Load() }

// Now is the time as of the last Tick.
func (c *Clock) Now() time.Time {
	offset := c.offset.Load()
	if offset == 0 {
		return c.Wall() // before the first
	}
	return time.Unix(0, c.Refill.Local.Load()+offset)
}

// Until is how long it is until t, as of the last Tick. A refused take asks for it: this is a third of the time that Now and Sub need.
func (c *Clock) Until(t time.Time) time.Duration {
	offset := c.offset.Load()
	if offset == 0 {
		return t.Sub(c.Wall())
	}
	return time.Duration(t.UnixNano() - c.Refill.Local.Load() - offset)
}
