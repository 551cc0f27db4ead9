package client

import (
	"sync"
	"time"
)

// voteClock gives votes increasing times, in microseconds of Unix time. See api.HeaderVoteTime.
type voteClock struct {
	mu     sync.Mutex // guards the rest
	last   int64
	offset int64 // negative if the wall clock is too far ahead of the nodes'
}

// voteTimes orders the votes of all clients of this process.
var voteTimes voteClock

func (c *voteClock) next() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = c.now()
	return c.last
}

func (c *voteClock) now() int64 { return max(c.last+1, time.Now().UnixMicro()+c.offset) }

// adopt takes the time that a node has offered instead of the one that was sent, and reports
// whether to repeat the vote with it. A time that has passed during the call belongs to a later
// vote, which must stand. Any other shows that clocks differ.
func (c *voteClock) adopt(sent, usable int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if usable <= 0 || sent < usable && usable <= c.now() {
		return false
	}
	c.last = usable
	c.offset = min(0, usable-time.Now().UnixMicro())
	return true
}
