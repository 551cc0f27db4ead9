package core

import (
	"time"
)

// windowNotice is how long before a window starts calls begin to read the clock. It spans several
// ticks, in case some are late.
const windowNotice = 100 * time.Millisecond

// windowOpener opens fixed windows at the time that responses announce, instead of at the next
// periodic tick. It belongs to refillLoop.
type windowOpener struct {
	node     *Node
	expected time.Time // the start, in the agreed time, for which the node's gate holds calls; zero if there is none
	opened   func()    // releases those calls
}

// afterTick releases the calls whose window the tick has opened. If another window starts soon, it
// returns a channel that fires then, and otherwise nil. step is the time until the next periodic tick.
func (o *windowOpener) afterTick(step time.Duration) <-chan time.Time {
	n := o.node
	next := n.nextWindow()
	if !next.Equal(o.expected) {
		o.release()
	}
	if next.IsZero() {
		return nil
	}
	wait := next.Sub(n.Limiter.PreciseTime())
	if wait > max(step, windowNotice) {
		o.release() // the time may have been set back
		return nil
	}
	if o.expected.IsZero() {
		o.expected = next
		o.opened = n.start.ExpectWindow(time.Now().Add(wait))
	}
	return time.After(wait)
}

func (o *windowOpener) release() {
	if !o.expected.IsZero() {
		o.opened()
		o.expected = time.Time{}
	}
}

// nextWindow returns the first start of a fixed window after the last tick, or the zero time if
// there is none.
func (n *Node) nextWindow() (next time.Time) {
	ticked := n.Now()
	for _, l := range n.InForce().All {
		if end := l.End(); end.After(ticked) && (next.IsZero() || end.Before(next)) {
			next = end
		}
	}
	return next
}
