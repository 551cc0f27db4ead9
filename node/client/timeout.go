package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
)

const (
	slowFor    = time.Minute // then the client asks again, as the limit may no longer be strict
	maxTimeout = time.Minute // that a node can ask for
)

// slowCalls remembers the calls for which a node has asked for a longer timeout. See api.HeaderTimeout.
type slowCalls struct {
	mu    sync.RWMutex
	calls map[string]slowCall // by the name of the limit, or "" for calls that name a reservation
}

type slowCall struct {
	timeout time.Duration
	until   time.Time
}

// subject returns the key of a call in slowCalls.
func (c call) subject() string {
	operation, rest, _ := strings.Cut(strings.TrimPrefix(c.path, "/v1/"), "/")
	if operation == "settle" || operation == "renew" {
		return ""
	}
	return rest[:strings.IndexAny(rest+"?", "/?")]
}

// sendInTime is send with the timeout that the call needs. If the node asks for a longer one, it has done nothing, and the call is repeated.
func (c *Client) sendInTime(ctx context.Context, base string, call call) (*http.Response, []byte, error) {
	if c.slow == nil {
		return c.send(ctx, base, call, c.cfg.Timeout)
	}
	timeout, subject := c.cfg.Timeout, call.subject()
	c.slow.mu.RLock()
	if known, ok := c.slow.calls[subject]; ok && time.Now().Before(known.until) {
		timeout = known.timeout
	}
	c.slow.mu.RUnlock()
	resp, body, err := c.send(ctx, base, call, timeout)
	if err != nil || resp.StatusCode != http.StatusPreconditionRequired {
		return resp, body, err
	}
	ms, _ := strconv.ParseInt(resp.Header.Get(api.HeaderTimeout), 10, 32)
	if timeout = min(time.Duration(ms)*time.Millisecond, maxTimeout); timeout <= 0 {
		return resp, body, nil
	}
	c.slow.mu.Lock()
	c.slow.calls[subject] = slowCall{timeout, time.Now().Add(slowFor)}
	c.slow.mu.Unlock()
	return c.send(ctx, base, call, timeout)
}

// timeoutSlices is into how many consecutive timers a timeout is divided.
const timeoutSlices = 5

// withRunningTimeout is context.WithTimeout for the time in which this process runs. A pause, as when a container is throttled, uses up only one
// slice, so the response of a healthy node is still read.
func withRunningTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	var wait func(left int) *time.Timer
	wait = func(left int) *time.Timer {
		return time.AfterFunc(timeout/timeoutSlices, func() {
			switch {
			case ctx.Err() != nil:
			case left > 1:
				wait(left - 1)
			default:
				cancel(fmt.Errorf("no response within %v", timeout))
			}
		})
	}
	first := wait(timeoutSlices)
	return ctx, func() { first.Stop(); cancel(nil) }
}
