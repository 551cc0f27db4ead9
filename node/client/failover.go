package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/openclaw/edge/node/api"
)

var (
	// ErrUnavailable means that no node could serve a call. A charge, reset or vote was not applied.
	ErrUnavailable = errors.New("client: no node is available")

	// ErrOutcomeUnknown means that a charge, reset or vote may have been applied. Repeat it only if
	// it has your own idempotency key or a rater.
	ErrOutcomeUnknown = errors.New("client: the outcome is unknown")
)

// node is a node's address and health.
type node struct {
	base  string
	https bool

	liveness liveness

	mu      sync.Mutex    // guards the rest
	failure error         // the latest failure, or nil if the node is up
	probing bool          // a call is testing whether the node has recovered
	trialAt time.Time     // when the next call may do that
	skip    time.Duration // between such calls
	retryAt time.Time     // from when it is a call's last resort; zero if it has timed out

	roundTrip   time.Duration // the shortest since the latest check
	measured    bool          // roundTrip is not an assumption
	respondedAt time.Time
	starvedAt   time.Time // when a call first lacked a file after that

	hungUntil    time.Time // until this time, such a call would only wait
	foundHung    bool      // by the latest check; see resume
	unreadyUntil time.Time
	monitorUntil time.Time
	monitored    bool // a check of readiness is scheduled or running

	checking   bool          // a health check is running
	unanswered time.Duration // total time that abandoned attempts have waited since an attempt last completed

	avoidUntil time.Time // until this time, calls to queues try the node last
}

func parseNodes(cfg Config) ([]*node, error) {
	field, addrs := "Addr", []string{cfg.Addr}
	if len(cfg.Nodes) > 0 {
		if cfg.Addr != "" {
			return nil, errors.New("client: Addr and Nodes are mutually exclusive")
		}
		field, addrs = "entry of Nodes", cfg.Nodes
	}
	var nodes []*node
	for _, addr := range addrs {
		at, err := url.Parse(addr)
		if err != nil || at.Host == "" || at.Scheme != "http" && at.Scheme != "https" {
			return nil, fmt.Errorf("client: invalid %s %q: expected the URL of a node's HTTP API, such as http://HOST:PORT", field, addr)
		}
		nodes = append(nodes, &node{base: strings.TrimSuffix(addr, "/"), https: at.Scheme == "https", roundTrip: farthest})
	}
	nodes[0].roundTrip = 0
	return nodes, nil
}

// begin starts a call to the node. If the call must skip the node, begin returns the node's latest
// failure. Otherwise the caller must call end. probe is true if the call tests whether a failed
// node has recovered, which requires mayProbe.
func (n *node) begin(mayProbe bool) (probe bool, failure error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	busy := n.probing || n.checking
	if n.failure == nil || !mayProbe || busy || time.Now().Before(n.hungUntil) {
		return false, n.failure
	}
	n.probing = true
	return true, nil
}

// end records the outcome of a call, and reports whether n was up until now, and has failed.
func (c *Client) end(n *node, probe bool, began time.Time, err error) (wentDown bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if probe {
		n.probing = false
	}
	switch {
	case errors.Is(err, errAbandoned), lacksFiles(err):
	case errors.As(err, new(unconnectedError)) && n.respondedAt.After(began): // it serves the connections that it has
	case responded(err):
		// A 503 with a node's own error body also counts as a response. It may concern only one
		// key, and marking the node as failed would turn off the limits for all other keys.
		n.failure = nil
	default:
		if probe && c.wasSlow(began) {
			n.skip = min(2*n.skip, longestSkip)
		}
		wentDown = n.failure == nil
		c.fail(n, err, began)
	}
	return wentDown
}

func responded(err error) bool {
	return err == nil || errors.Is(err, errUnconfirmed) || errors.As(err, new(*CallError))
}

// isRejection reports whether no other node would serve the call either. 507 means that the cluster
// has no room for a vote.
func isRejection(err error) bool {
	refused, ok := errors.AsType[*CallError](err)
	return ok && (refused.Status < http.StatusInternalServerError || refused.Status == http.StatusInsufficientStorage)
}

// tryAddr calls attempt through the circuit breaker. If the outcome is in doubt, it retries once,
// provided that an idempotency key makes that safe.
func (c *Client) tryAddr(ctx context.Context, call call, attempt func(*node) error) error {
	c.keepMonitoring()
	if err := c.nodes[0].unhealthy(); err != nil {
		return err
	}
	began := time.Now()
	_, err := c.breaker.Execute(func() (struct{}, error) {
		err := c.watch(c.nodes[0], attempt)
		if err != nil && call.inDoubt && c.mayRetry(call) && ctx.Err() == nil {
			if second := attempt(c.nodes[0]); !call.once || !hadNoEffect(second) {
				err = second
			}
		}
		return struct{}{}, err
	})
	if responded(err) {
		c.end(c.nodes[0], false, began, nil)
	} else if c.wasSlow(began) && c.breaker.State() == gobreaker.StateOpen {
		c.end(c.nodes[0], false, began, gobreaker.ErrOpenState)
	}
	return err
}

// tryNodes calls attempt for each node that is not being skipped, until a node serves or rejects
// the call, or two nodes respond with errUnconfirmed. If only one node was reached, a call with an
// idempotency key is tried on that node a second time.
func (c *Client) tryNodes(ctx context.Context, call call, attempt func(*node) error) error {
	var failures []error
	var reached []*node   // the nodes that may have applied the call
	var misdirected error // stands unless another node serves the call
	unconfirmed := 0
	started := time.Now()
	for n, turn := range c.candidates(ctx, call, &reached) {
		err := turn.failure
		if err == nil {
			lastResort := c.hasLastResort(n)
			err = c.tryNode(n, turn.probe, started, attempt)
			if lastResort && isMisdirected(err) {
				misdirected = err
				continue
			}
			if err == nil || isRejection(err) {
				call.silent = slices.DeleteFunc(reached, func(other *node) bool { return other == n })
				return err
			}
			if !call.unsent && !hadNoEffect(err) {
				reached = append(reached, n)
				c.noteSilent(call, reached)
			}
		}
		failures = append(failures, err)
		if errors.Is(err, errUnconfirmed) {
			unconfirmed++
		}
		if unconfirmed == 2 {
			break
		}
	}
	switch {
	case call.once && call.inDoubt:
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, errors.Join(failures...))
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
	case misdirected != nil && unconfirmed == 0:
		return misdirected
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(failures...))
}

// tryNode makes one attempt of a call that began at started, and records its outcome.
func (c *Client) tryNode(n *node, probe bool, started time.Time, attempt func(*node) error) error {
	began := time.Now()
	err := c.watch(n, attempt)
	if c.end(n, probe, began, err) {
		c.doubtEarlierFailures(started)
	}
	return err
}

// noteSilent records the nodes that may have applied the call. The first is its home.
func (c *Client) noteSilent(call call, reached []*node) {
	call.silent = reached
	if len(reached) == 1 && !call.followsUp() {
		c.homes.set(call.key, reached[0])
	}
}

const checkAddress = "; check that the address is that of a node's HTTP API"

// isMisdirected reports whether err shows that a URL is wrong.
func isMisdirected(err error) bool {
	refused, ok := errors.AsType[*CallError](err)
	return ok && (refused.Code == api.CodeNoRoute || refused.Code == "" && strings.HasSuffix(refused.Detail, checkAddress))
}

// hasLastResort reports whether an unready node could still serve a call after n.
func (c *Client) hasLastResort(n *node) bool {
	return !n.isUnready() && slices.ContainsFunc(c.nodes, (*node).isUnready)
}

// admission is the result of node.begin.
type admission struct {
	probe   bool
	failure error
}

// candidates yields the nodes for a call while it may be repeated, and sets call.requireReady for
// each. The caller updates reached.
func (c *Client) candidates(ctx context.Context, call call, reached *[]*node) iter.Seq2[*node, admission] {
	home := cmp.Or(call.first, c.homeOf(call))
	nodes := movedToFront(c.nodes, home)
	if len(call.only) > 0 {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !slices.Contains(call.only, n) })
	}
	rank := func(n *node) int {
		if n == home {
			return rankHome
		}
		return n.rank()
	}
	mustEnd := func() bool { return ctx.Err() != nil || call.once && call.inDoubt && !c.mayRetry(call) }
	return func(yield func(*node, admission) bool) {
		trial := trialNode(nodes)
		var skipped []*node
		for n, requireReady := range c.inOrder(nodes, rank) {
			if mustEnd() {
				return
			}
			call.requireReady = requireReady && !call.followsUp()
			probe, failure := n.begin(n == trial)
			if failure != nil {
				skipped = append(skipped, n)
			}
			if !yield(n, admission{probe, failure}) {
				return
			}
		}
		call.requireReady = false
		for _, n := range skipped {
			if n.mayBeUp() && (mustEnd() || !yield(n, admission{})) {
				return
			}
		}
		if ctx.Err() == nil && len(*reached) == 1 && c.mayRetry(call) {
			yield((*reached)[0], admission{})
		}
	}
}

// movedToFront returns nodes with first at the front, or unchanged if first is not among them. It
// does not modify nodes.
func movedToFront(nodes []*node, first *node) []*node {
	if at := slices.Index(nodes, first); at > 0 {
		return slices.Concat(nodes[at:at+1], nodes[:at], nodes[at+1:])
	}
	return nodes
}

// traceConnections returns a context that observes the connections of one HTTP request. Calling
// finish records in p whether the request was sent, and whether it was sent twice. If the Transport
// does not report connections, the request counts as sent.
func (p *progress) traceConnections(ctx context.Context) (_ context.Context, finish func()) {
	var wanted, got atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { wanted.Add(1) },
		GotConn: func(httptrace.GotConnInfo) { got.Add(1) },
	})
	return ctx, func() {
		p.unsent = wanted.Load() > 0 && got.Load() == 0
		p.inDoubt = p.inDoubt || got.Load() > 1 // net/http has resent the request on another connection
	}
}

// hadNoEffect reports whether err is a node's confirmation that it did not apply the call. A plain
// 503 is not enough, because a reset of a strict limit may have been applied despite that status.
func hadNoEffect(err error) bool {
	e, ok := errors.AsType[*CallError](err)
	switch {
	case !ok:
		return false
	case isRejection(err), e.Status == http.StatusNotImplemented:
		return true
	}
	return e.Status == http.StatusServiceUnavailable && (e.Code == api.CodeNotApplied || e.Code == api.CodeLoading)
}

// gatewayRefusal returns an error for a 4xx response that did not come from a node, such as a
// proxy's 401. Such a response is not an outage, so the client must not fail open.
func gatewayRefusal(resp *http.Response) error {
	if s := resp.StatusCode; s/100 == 4 && s != http.StatusRequestTimeout && s != http.StatusTooManyRequests {
		return &CallError{Status: s, Detail: resp.Status + checkAddress}
	}
	return nil
}
