package client

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"
)

// This file bounds the calls in flight. See "Calls in flight" in DESIGN.md.

const (
	minWindow = 128 // calls
	maxWindow = 704 // calls, at the round trip farthest

	nearby      = 50 * time.Millisecond // up to this round trip, no call is displaced
	queueFor    = 3 * time.Second       // then a call can be displaced; longer than the window needs to open
	wholeWindow = 1 << 30               // a call takes the part 1/size of it
	urgentPart  = wholeWindow * 3 / 8
)

var errDisplaced = fmt.Errorf("%w: this process makes more calls than its connections can carry at the nodes' distance", ErrUnavailable)

// window admits calls in order of arrival. The longer a call's round trip, the smaller is its part
// of the window. Settlements, renewals, pauses and reports are urgent: they go first, but leave room
// for takes, because batch jobs make them in bursts.
type window struct {
	least, most int // calls; 0 bounds only the urgent ones
	patience    time.Duration
	roundTrip   func(subject string) (*node, time.Duration)

	mu               sync.Mutex // guards the rest, and the turns
	ordinary, urgent list.List  // of the *turn that wait
	used, usedUrgent int
	running          int // calls
	ramp             ramp
	busyAt           time.Time // when an urgent call last succeeded while others waited
}

// turn is a call's place in the window.
type turn struct {
	subject string
	urgent  bool
	part    int // 0 until it is admitted

	since time.Time
	done  chan struct{} // closed when it is admitted or displaced
}

// pass runs send when it is the call's turn, unless the call is displaced or ctx ends.
func (w *window) pass(ctx context.Context, subject string, urgent bool, send func() error) (err error) {
	if w.most == 0 && !urgent {
		return send()
	}
	t := &turn{subject: subject, urgent: urgent}
	place := w.enter(t)
	defer func() { w.leave(t, place, err == nil) }()
	if place != nil {
		select {
		case <-t.done:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
		}
		if t.part == 0 {
			return errDisplaced
		}
	}
	return send()
}

func (w *window) queueOf(t *turn) *list.List {
	if t.urgent {
		return &w.urgent
	}
	return &w.ordinary
}

// enter admits t and returns nil, or returns its place in the queue.
func (w *window) enter(t *turn) *list.Element {
	w.mu.Lock()
	defer w.mu.Unlock()
	queue := w.queueOf(t)
	if queue.Len() == 0 && w.admit(t) {
		return nil
	}
	t.since = time.Now()
	t.done = make(chan struct{})
	place := queue.PushBack(t)
	w.admitWaiting() // the ramp may have grown
	if front := w.ordinary.Front(); front != nil && !t.urgent {
		oldest := front.Value.(*turn)
		if _, roundTrip := w.roundTrip(oldest.subject); roundTrip > nearby && t.since.Sub(oldest.since) > w.patience {
			w.ordinary.Remove(front)
			close(oldest.done)
		}
	}
	return place
}

// admit gives t its part, if there is room. Caller holds w.mu.
func (w *window) admit(t *turn) bool {
	n, roundTrip := w.roundTrip(t.subject)
	size := minWindow
	if w.most > 0 {
		inProportion := int(maxWindow * min(roundTrip, farthest) / farthest)
		size = min(max(w.least, inProportion), w.most, wholeWindow)
	}
	part := wholeWindow / size
	crowdsOutTakes := t.urgent && w.usedUrgent > 0 && w.usedUrgent+part > urgentPart
	if crowdsOutTakes || w.used+part > wholeWindow || !w.ramp.allows(n, w.running) {
		return false
	}
	t.part = part
	w.running++
	w.used += part
	if t.urgent {
		w.usedUrgent += part
	}
	return true
}

func (w *window) leave(t *turn, place *list.Element, succeeded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if place != nil {
		w.queueOf(t).Remove(place) // does nothing if it has left the queue
	}
	if t.part > 0 {
		w.running--
	}
	w.used -= t.part
	if t.urgent {
		w.usedUrgent -= t.part
	}
	if t.urgent && succeeded && w.urgent.Len() > 0 {
		w.busyAt = time.Now()
	}
	w.admitWaiting()
}

// admitWaiting admits as many calls as there is room for. Caller holds w.mu.
func (w *window) admitWaiting() {
	for _, queue := range []*list.List{&w.urgent, &w.ordinary} {
		for queue.Len() > 0 && w.admit(queue.Front().Value.(*turn)) {
			close(queue.Remove(queue.Front()).(*turn).done)
		}
	}
}

// isDraining reports whether urgent calls are delayed by a burst that the nodes are serving, and
// not by an outage.
func (w *window) isDraining() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.busyAt) < time.Second
}

// await waits up to patience for done to be closed, and reports whether it was. It keeps extending
// the wait while the window is draining.
func (w *window) await(done <-chan struct{}, patience time.Duration) bool {
	for {
		select {
		case <-done:
			return true
		case <-time.After(patience):
			if !w.isDraining() {
				return false
			}
		}
	}
}

// ramp lets the calls in flight grow in steps, because each further one needs a connection. Hundreds
// of TLS handshakes at once would delay the node's responses beyond their timeouts.
type ramp struct {
	node              *node // to which the connections lead
	calls             int
	grownAt, neededAt time.Time
}

const (
	rampEvery = 250 * time.Millisecond // for a step of minWindow calls
	rampFor   = 20 * time.Second       // without need; then the connections may have been closed
)

// allows reports whether one more call may start beside those that are running.
func (r *ramp) allows(n *node, running int) bool {
	if running < minWindow {
		return true
	}
	now := time.Now()
	if n != r.node || now.Sub(r.neededAt) > rampFor {
		*r = ramp{node: n, calls: minWindow, grownAt: now}
	}
	if running >= r.calls-minWindow {
		r.neededAt = now
	}
	if running >= r.calls && now.Sub(r.grownAt) >= rampEvery {
		r.calls += minWindow
		r.grownAt = now
	}
	return running < r.calls
}

// roundTrip returns the node in use, and how long a call for a subject occupies its connection: the
// node's round trip, or more for a strict limit. That is 0 until it has been measured.
func (c *Client) roundTrip(subject string) (*node, time.Duration) {
	var unready *node
	for _, n := range c.nodes {
		switch {
		case n.latestFailure() != nil:
		case !n.isUnready():
			return n, max(n.measuredRoundTrip(), c.slow.get(subject).fastest)
		case unready == nil:
			unready = n
		}
	}
	if unready == nil {
		return nil, 0
	}
	return unready, unready.measuredRoundTrip()
}
