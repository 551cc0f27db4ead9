package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// A node that freezes or loses power does not close its connections. Only a probe can distinguish
// it from a healthy node on which a request is still waiting.

const (
	probeEvery = 2 * time.Second // also a probe's timeout
	maxMisses  = 2               // consecutive unanswered probes after which a node counts as silent
)

var errSilent = errors.New("the node has stopped responding")

// liveness is the probe that the waits on one node share.
type liveness struct {
	mu      sync.Mutex // guards the rest
	waiters int
	silent  chan struct{} // closed when the probe gives up
	stop    context.CancelFunc
}

// whileAlive returns a context for a wait on n. It ends with errSilent if n stops responding and
// the client has another node.
func (c *Client) whileAlive(ctx context.Context, n *node) (_ context.Context, done func()) {
	if len(c.nodes) == 1 {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(probeEvery, func() {
		silent := n.liveness.join(func(ctx context.Context) bool { return c.responds(ctx, n) })
		defer n.liveness.leave()
		select {
		case <-silent:
			cancel(errSilent)
		case <-ctx.Done():
		}
	})
	return ctx, func() { timer.Stop(); cancel(nil) }
}

func (l *liveness) join(responds func(context.Context) bool) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiters == 0 {
		ctx, stop := context.WithCancel(context.Background())
		l.silent, l.stop = make(chan struct{}), stop
		go probeUntilSilent(ctx, responds, l.silent)
	}
	l.waiters++
	return l.silent
}

func (l *liveness) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiters--
	if l.waiters == 0 {
		l.stop()
	}
}

func probeUntilSilent(ctx context.Context, responds func(context.Context) bool, silent chan<- struct{}) {
	for misses := 0; ctx.Err() == nil; {
		next := time.After(probeEvery)
		if responds(ctx) {
			misses = 0
		} else {
			misses++
		}
		if misses == maxMisses {
			close(silent)
			return
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// responds reports whether n sends any response. It uses the connection pool that has no size
// limit, so that waiting for a free connection is not mistaken for a silent node.
func (c *Client) responds(ctx context.Context, n *node) bool {
	ctx, cancel := withRunningTimeout(ctx, probeEvery, nil)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.base+"/healthz", http.NoBody)
	if err != nil {
		return false
	}
	resp, err := c.conns.queues.Do(req)
	if err != nil {
		return lacksFiles(unconnectedError{err})
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, maxReply) // so that the connection is reused
	return true
}
