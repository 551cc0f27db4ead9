package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Calls to a queue read the nodes' health, but never change it. Otherwise a proxy that cuts off a
// long wait would make plain takes fail open. A node that cannot serve waits is marked as avoided
// instead, which means that calls to queues try it last.

const (
	longestWait = 10 * time.Minute // the longest wait or pause that a node accepts
	maxTenant   = 255              // bytes

	connectWithin = 2 * time.Second // timeout for connecting, unless Config.Timeout is longer
	answerWithin  = 5 * time.Second // time allowed for the response after a wait has ended
	pauseWithin   = time.Second     // time that a node gets, beyond Config.Timeout, to pass a pause or report to its peers
	probeWithin   = time.Second     // time in which a probe moves on from nodes that fail
	avoidFor      = 30 * time.Second

	maxIdleWaits = 16 // idle connections to each node that are kept for waits
)

var errQueueUnavailable = errors.New("client: the node cannot serve this queue")

// waiter is the state that the attempts of one queued request share.
type waiter struct {
	client  *Client
	request Request
	call    call
	left    func() time.Duration
	nodes   []*node // the next one to try is first
	probe   bool    // the current attempt is a probe
}

func (c *Client) newWaiter(r Request, call call, left func() time.Duration) (*waiter, error) {
	call.queue, call.progress = r.Queue, &progress{key: cmp.Or(r.IdempotencyKey, generateKey())}
	return &waiter{client: c, request: r, call: call, left: left, nodes: c.nodes}, checkQueue(*r.Queue)
}

// attempt waits in the queue once. It turns an outage into a denial, because failing open would
// release all waiters at once.
func (w *waiter) attempt(ctx context.Context) (outcome, error) {
	got, err := w.join(ctx)
	if err != nil {
		got.Decision, err = w.client.decisionFor(w.request, err)
	}
	if err == nil && got.Degraded {
		got.Allowed, got.RetryAfterMS = false, time.Second.Milliseconds()
	}
	return got, err
}

// join tries the nodes in turn until one returns a decision. Canceling ctx closes the connection.
func (w *waiter) join(ctx context.Context) (got outcome, err error) {
	giveUp := time.Now().Add(w.left())
	if w.probe { // even an overdue job gets past nodes that fail quickly
		giveUp = time.Now().Add(probeWithin)
	}
	var failure error
	var declined outcome // the response of a node that cannot serve the queue
	err = w.client.tryQueues(ctx, w.nodes, func(n *node, requireReady bool) error {
		if failure != nil && !n.isUnready() && !time.Now().Before(giveUp) {
			return failure
		}
		w.nodes = append(slices.Clone(movedToFront(w.nodes, n)[1:]), n)
		w.call.requireReady = requireReady
		if got, failure = w.ask(ctx, n); hasStatus(failure, http.StatusConflict) && w.call.hasGeneratedKey() {
			// 409 means that a node has undone a grant that it could not deliver, so ask again with
			// a new idempotency key.
			w.call.progress = &progress{key: generateKey(), requireReady: requireReady}
			got, failure = w.ask(ctx, n)
		}
		if failure == nil && got.Queue == api.QueueUnavailable {
			declined, failure = got, errQueueUnavailable
		}
		w.client.noteWait(n, failure, w.call.unsent)
		return failure
	})
	if errors.Is(err, ErrUnavailable) && declined.Decision != nil {
		return declined, nil
	}
	return got, err
}

// ask sends the request to the queue on node n, and waits for its decision.
func (w *waiter) ask(ctx context.Context, n *node) (outcome, error) {
	w.call.wait = clampWait(w.left())
	if w.probe {
		w.call.wait = clampWait(0)
	}
	var res Reservation
	alive, done := w.client.whileAlive(ctx, n)
	defer done()
	resp, err := w.client.sendQueued(alive, n, w.call, &res)
	if err == nil && (!decided(resp, &res.Result) || w.call.operation() == "reserve" && !reserved(resp, &res)) {
		err = unexpected(n.base, resp)
	}
	if err != nil {
		w.call.inDoubt = w.call.inDoubt || !w.call.unsent && !hadNoEffect(err)
		return outcome{}, err
	}
	w.client.noteGrant(w.call, n, resp)
	w.call.inDoubt = !res.Allowed && (w.call.inDoubt || res.Reason == api.ReasonUndecided)
	return outcome{Decision: &Decision{Result: res.Result}, id: res.ID, node: n, strict: resp.Header.Get(api.HeaderTimeout) != ""}, nil
}

// leave refunds or releases, in the background, a grant whose response may have been lost. It does
// nothing if the caller chose the idempotency key.
func (w *waiter) leave(ctx context.Context) {
	plain := w.call
	plain.queue = nil
	switch {
	case !plain.inDoubt || !plain.hasGeneratedKey():
	case plain.operation() == "take":
		w.client.refundLater(context.WithoutCancel(ctx), plain)
	default:
		w.client.releaseLater(context.WithoutCancel(ctx), plain, w.request.Amounts)
	}
}

// tryQueues calls attempt for each node, until one serves or rejects the call.
func (c *Client) tryQueues(ctx context.Context, nodes []*node, attempt func(n *node, requireReady bool) error) error {
	var failures []error
	for n, requireReady := range c.inOrder(nodes, (*node).queueRank) {
		lastResort := c.hasLastResort(n)
		err := attempt(n, requireReady)
		movesOn := lastResort && isMisdirected(err)
		if err == nil || isRejection(err) && !movesOn {
			return err
		} else if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(failures...))
}

// noteWait updates whether the node is avoided, given the result of a wait on it.
func (c *Client) noteWait(n *node, failure error, unsent bool) {
	switch {
	case failure == nil:
		n.mu.Lock()
		defer n.mu.Unlock()
		n.avoidUntil = time.Time{}
	case errors.Is(failure, context.Canceled), lacksFiles(failure):
	case unsent, errors.Is(failure, errSilent), errors.Is(failure, errQueueUnavailable):
		c.avoid(n)
	}
}

func (c *Client) avoid(n *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.avoidUntil = time.Now().Add(avoidFor)
	if len(c.nodes) > 1 {
		c.monitor(n)
	}
}

func (n *node) isAvoided() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Before(n.avoidUntil)
}

// sendQueued sends a wait, a pause or a report to one node, and decodes the response into out.
func (c *Client) sendQueued(ctx context.Context, n *node, call call, out any) (*http.Response, error) {
	timeout := c.cfg.Timeout + pauseWithin
	call.failover = true
	if call.takes() {
		timeout, call.once = call.wait+answerWithin, true // call.once forbids a retry by net/http, which would send an outdated wait time
	}
	resp, body, err := c.send(ctx, n, call, timeout, 0)
	if err == nil {
		c.noteReadiness(n, resp)
		err = cmp.Or(refusal(resp, body), gatewayRefusal(resp))
	}
	if err == nil && json.Unmarshal(body, out) != nil {
		err = unexpected(n.base, resp)
	}
	return resp, err
}

// route returns the path that a call is sent to.
func (c call) route() string {
	if c.queue == nil {
		return c.path
	}
	return "/v1/wait/" + strings.TrimPrefix(c.path, "/v1/")
}

func (c call) setQueueHeaders(h http.Header) {
	if c.operation() == "report" {
		h.Set(api.HeaderLegacyRemaining, strconv.FormatInt(c.remaining, 10))
	} else {
		h.Set(api.HeaderWait, fmt.Sprint(api.Millis(c.wait), "ms"))
	}
	for name, value := range map[string]string{api.HeaderQueue: c.queue.Limit, api.HeaderTenant: c.queue.Tenant, api.HeaderPriority: string(c.queue.Priority)} {
		if value != "" {
			h.Set(name, value)
		}
	}
}

func clampWait(d time.Duration) time.Duration { return min(max(d, time.Millisecond), longestWait) }

// checkQueue validates queue options before they are sent. Invalid options could otherwise look
// like an outage, or be altered in a header.
func checkQueue(q api.Queue) error {
	fitsHeader := func(s string) bool {
		return s == strings.Trim(s, " ") && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
	}
	var detail string
	switch {
	case len(q.Tenant) > maxTenant || !fitsHeader(q.Tenant):
		detail = "Queue.Tenant has up to 255 bytes, no control characters, and no space at either end"
	case !fitsHeader(q.Limit):
		detail = "Queue.Limit must be the name of a limit"
	case !slices.Contains([]api.Priority{"", api.PriorityHigh, api.PriorityNormal, api.PriorityLow}, q.Priority):
		detail = "Queue.Priority must be high, normal or low"
	default:
		return nil
	}
	return &CallError{Status: http.StatusBadRequest, Detail: detail}
}

// queueTransport returns the transport for queued waits. It has a separate connection pool, so that
// settlements never wait for a connection that a wait occupies. Only the scheduler limits the size
// of that pool. Connecting has its own timeout, because an unreachable node would otherwise use up
// the whole wait.
func queueTransport(cfg Config) http.RoundTripper {
	pool, ok := cfg.Transport.(*http.Transport)
	if !ok || pool.MaxConnsPerHost == 0 {
		return cfg.Transport
	}
	pool = pool.Clone()
	if pool.TLSClientConfig != nil && slices.Contains(pool.TLSClientConfig.NextProtos, "h2") {
		pool.ForceAttemptHTTP2 = true // otherwise the clone offers HTTP/2, but does not speak it
	}
	timeout := max(cfg.Timeout, connectWithin)
	pool.MaxConnsPerHost, pool.TLSHandshakeTimeout = 0, cmp.Or(pool.TLSHandshakeTimeout, timeout)
	pool.MaxIdleConnsPerHost = min(pool.MaxIdleConnsPerHost, maxIdleWaits)
	//lint:ignore SA1019 DialContext would override an application's Dial
	if pool.DialContext == nil && pool.Dial == nil { //nolint:staticcheck // as above
		pool.DialContext = (&net.Dialer{Timeout: timeout}).DialContext
	}
	return pool
}
