package client

import (
	"cmp"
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
	slowFor    = time.Minute // how long a longer timeout is remembered; the limit may stop being strict
	maxTimeout = time.Minute // the longest timeout that a node can request

	probeTimeout = 250 * time.Millisecond // a timeout to announce that is too short for strict limits, so that a node reveals them with 428
)

// slowCalls remembers the calls for which a node has asked for a longer timeout. See api.HeaderTimeout.
type slowCalls struct {
	mu    sync.RWMutex
	calls map[string]slowCall // by the name of the limit, or "" for calls that name a reservation
}

type slowCall struct {
	timeout time.Duration
	until   time.Time
	fastest time.Duration // of the calls that were allowed, or 0
}

func (s *slowCalls) get(subject string) slowCall {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.calls[subject]
}

// noteAllowed records how long a call has taken. A denial may not have waited for other nodes.
func (s *slowCalls) noteAllowed(subject string, elapsed time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.calls[subject]
	known.fastest = min(cmp.Or(known.fastest, elapsed), elapsed)
	s.calls[subject] = known
}

// subject returns the key of a call in slowCalls.
func (c call) subject() string {
	if c.namesReservation() {
		return ""
	}
	if c.operation() == "ratings" {
		return "/ratings" // all votes have one limit, which their paths do not name
	}
	_, rest, _ := strings.Cut(strings.TrimPrefix(c.path, "/v1/"), "/")
	return rest[:strings.IndexAny(rest+"?", "/?")]
}

// operation returns the endpoint, such as "take".
func (c call) operation() string {
	operation, _, _ := strings.Cut(strings.TrimPrefix(c.path, "/v1/"), "/")
	return operation
}

func (c call) namesReservation() bool { return c.operation() == "settle" || c.operation() == "renew" }

func (c call) takes() bool { return c.operation() == "take" || c.operation() == "reserve" }

// sendInTime sends a call with the timeout that its limit needs. The call announces the client's
// timeout in a header. If a strict limit needs a longer one, the node responds with 428 without
// applying the call, which is then repeated. That response is also how the client learns that a
// limit is strict, so a take announces the short probeTimeout even if Config.Timeout is set.
func (c *Client) sendInTime(ctx context.Context, n *node, call call) (*http.Response, []byte, error) {
	if !c.adaptive && !call.takes() {
		return c.send(ctx, n, call, c.cfg.Timeout, 0)
	}
	subject := call.subject()
	var timeout time.Duration
	if known := c.slow.get(subject); time.Now().Before(known.until) {
		timeout = known.timeout
	}
	resp, body, err := c.sendAsAsked(ctx, n, call, timeout)
	if err != nil || resp.StatusCode != http.StatusPreconditionRequired {
		return resp, body, err
	}
	ms, _ := strconv.ParseInt(resp.Header.Get(api.HeaderTimeout), 10, 32)
	if timeout = min(time.Duration(ms)*time.Millisecond, maxTimeout); timeout <= 0 {
		return resp, body, nil
	}
	c.slow.mu.Lock()
	c.slow.calls[subject] = slowCall{timeout: timeout, until: time.Now().Add(slowFor)}
	c.slow.mu.Unlock()
	return c.sendAsAsked(ctx, n, call, timeout)
}

// sendAsAsked sends a call. The parameter asked is the timeout that a node has requested for it, or
// 0 if none has.
func (c *Client) sendAsAsked(ctx context.Context, n *node, call call, asked time.Duration) (*http.Response, []byte, error) {
	if asked == 0 && c.adaptive {
		return c.send(ctx, n, call, c.cfg.Timeout, c.cfg.Timeout)
	} else if asked == 0 {
		return c.send(ctx, n, call, c.cfg.Timeout, probeTimeout)
	}
	if call.takes() {
		call.strict = true
		if call.key == "" {
			call.key = generateKey()
		}
	}
	timeout, announced := asked, asked
	if !c.adaptive {
		timeout, announced = c.cfg.Timeout, 0
	}
	began := time.Now()
	resp, body, err := c.send(ctx, n, call, timeout, announced)
	if err == nil && resp.StatusCode == http.StatusOK {
		c.slow.noteAllowed(call.subject(), time.Since(began))
	}
	return resp, body, err
}

// timeoutError says that a node has not responded within this time.
type timeoutError time.Duration

func (e timeoutError) Error() string { return fmt.Sprintf("no response within %v", time.Duration(e)) }

// timeoutSlices is the number of consecutive timers that make up one timeout. See withRunningTimeout.
const timeoutSlices = 5

// withRunningTimeout is like context.WithTimeout, but mostly ignores time in which this process is
// paused, as when its container is throttled. A pause of any length uses up only one of
// timeoutSlices timers, so the response of a healthy node is still read afterwards. When the time
// is up, extension, which may be nil, can add to it.
func withRunningTimeout(parent context.Context, timeout time.Duration, extension func(time.Duration) time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	slice := timeout / timeoutSlices
	var wait func(length time.Duration, left int) *time.Timer
	wait = func(length time.Duration, left int) *time.Timer {
		return time.AfterFunc(length, func() {
			if ctx.Err() != nil {
				return
			}
			if left > 1 {
				wait(slice, left-1)
				return
			}
			if extension != nil {
				if more := extension(timeout); more > 0 {
					wait(more, 1)
					return
				}
			}
			cancel(timeoutError(timeout))
		})
	}
	first := wait(slice, timeoutSlices)
	return ctx, func() { first.Stop(); cancel(nil) }
}
