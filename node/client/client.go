// Package client asks a node of OpenClaw Edge, for servers written in Go: as middleware around an
// http.Handler, or call by call. It knows the node by its HTTP API alone and imports none of it.
//
//	request ─▶ Middleware ─▶ Take ─▶ breaker ─▶ POST /v1/take/{limit}/{key} ─▶ node
//	              │            (client.go)        pooled, each at most Timeout
//	              ├─ allowed:            next handler, RateLimit fields set
//	              ├─ refused:            429 problem+json, Retry-After; 403 if the customer is blocked
//	              └─ no decision:        as OnFailure says: next handler, 503, or 500 for a mistake such as an unknown limit
//
// A node that is down costs its callers a few timeouts, not one each. With [Config.Nodes], calls go to the first node that is ready
// and has not failed (failover.go). With Config.Addr, a circuit breaker rejects calls at once after five consecutive failures,
// and lets one call per second through, unless checks show that the node hangs.
//
// In other frameworks, use [Client.DecideRequest].
// Without an HTTP request, begin with [Client.Decide], [Client.Wait] and [Client.WithReservation]. They behave like the JavaScript and Python
// clients: every denial is a result, and only an outage can fail open. They treat Addr as a list of one node.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/sony/gobreaker/v2"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/middleware"
)

// Fallback says what happens to a request when no node decides it.
type Fallback int

// There is no default: a server that serves everybody while its limiter is down, and one that
// serves nobody, both have to be meant.
const (
	// FailOpen decides like [FailOpenOnOutage].
	FailOpen Fallback = iota + 1

	// FailClosed rejects the request with 503.
	FailClosed

	// FailOpenOnOutage admits the request without a limit if no node can decide it. If a node rejects the call, as for an unknown limit, a wrong
	// API token or a concurrency limit, the middleware responds with 500.
	FailOpenOnOutage
)

// Config configures a [Client]. Nodes and OnFailure are required.
//
// The fields from Limit to Size are used only by [Client.Middleware], which requires Limit, and Key or Keys.
// [Client.MiddlewareFor] takes its own settings.
type Config struct {
	// Addr is the URL of a single node, such as http://HOST:PORT. Prefer Nodes.
	//
	// With Addr, the middleware, Charge, ChargeNamed, the resets and the lower-level methods use a circuit breaker. After five consecutive
	// failures they fail immediately, and retry the node once per second. Their errors do not match ErrUnavailable or ErrOutcomeUnknown.
	// Middleware with FailOpenOnOutage treats Addr as a list of one node instead.
	Addr string

	// OnFailure says whether requests are allowed or denied when no node decides in time.
	OnFailure Fallback

	// Limit is the name of the limit or group that requests count against.
	Limit string

	// Key returns the key of a request, such as a user ID.
	Key func(r *http.Request) string

	// Keys returns named keys, such as org and user. Set it instead of Key if the limits have several keys.
	Keys func(r *http.Request) map[string]string

	// Cost is the number of tokens that each request consumes. The default is 1.
	Cost int64

	// Amounts returns what a request uses of the amounts that limits count, such as LLM tokens.
	Amounts func(r *http.Request) map[string]int64

	// Size returns the capacity and the refill rate, such as "600/m", for limits with sized_by: caller.
	Size func(r *http.Request) (capacity int64, refillRate string)

	// Token is the API token. The default is the first value of OPENCLAW_API_TOKEN.
	Token string

	// Timeout is the time that each node has to respond. The default is 250 ms, or as long as a distant node or a strict limit needs.
	// A longer timeout tolerates slow responses, but delays requests for longer when a node hangs.
	Timeout time.Duration

	// MaxConns is the maximum number of calls in flight, and of connections to each node. The default
	// is 128, and grows to 704 with the node's distance. Further calls wait for their turn, and their
	// Timeout starts then. Queued requests are exempt. Settlements, renewals, pauses and reports use
	// at most three eighths of the connections.
	MaxConns int

	// TLS configures connections to https nodes. By default, the client trusts the system's certificate authorities and presents no certificate.
	TLS *tls.Config

	// Transport replaces the client's connection pool, so MaxConns has no effect. It cannot be combined with TLS.
	Transport http.RoundTripper

	// Logger receives a message when no node decides, at most every ten seconds. The default is slog.Default().
	Logger *slog.Logger

	// Nodes lists the URLs of one or more nodes or load balancers, nearest first. Calls fail over between them.
	Nodes []string

	// MaxWaits is the maximum number of queued requests that wait on the nodes, each with a connection. The default is 96.
	// The others wait in memory. Some of these places are kept for higher priorities, and for asking
	// whether a request in memory can be granted at once. If MaxWaits is 1, that uses a second connection.
	MaxWaits int
}

// Client calls the nodes of a cluster. Create it with [New]. It is safe for concurrent use.
//
// [Client.Decide], [Client.Wait] and [Client.WithReservation] return a denial as a result, and apply OnFailure during an outage.
// The lower-level methods for takes, reservations, renewals and settlements, such as [Client.Take], each make one API call. They ignore
// OnFailure, and return a block or a cost above the capacity as a [*CallError] with a Reason.
type Client struct {
	cfg     Config
	nodes   []*node
	conns   *connections
	jobs    *scheduler
	window  window
	breaker *gobreaker.CircuitBreaker[struct{}]
	guard   *guard             // of Middleware
	proxies forwarded.Detector // for all middleware
	needs   sync.Map           // guard.needs for DecideRequest, by limitUse; only limits that a node knows are in it
	slow    slowCalls
	homes   homes
	takes   homes // by takeRecords; separate, so that takes evict no idempotency key
	backlog backlog
	keys    atomic.Int32 // keysHonored or keysIgnored

	observer observer
	outages  throttle
	adaptive bool // Config.Timeout is not set
}

// What the breaker goes by.
const (
	failuresToOpen = 5
	openFor        = time.Second
	maxReply       = 2 << 20 // bytes: enough for the longest page of a ranking
)

var defaultTimeout = 250 * time.Millisecond // tests have more

// New checks the configuration. It starts nothing and calls nobody.
func New(cfg Config) (*Client, error) {
	nodes, err := parseNodes(cfg)
	switch {
	case err != nil:
		return nil, err
	case cfg.OnFailure < FailOpen || cfg.OnFailure > FailOpenOnOutage:
		return nil, errors.New("client: OnFailure is not set: choose FailOpenOnOutage or FailClosed")
	case cfg.TLS != nil && (cfg.Transport != nil || slices.ContainsFunc(nodes, func(n *node) bool { return !n.https })):
		return nil, errors.New("client: TLS requires an https Addr and cannot be combined with Transport, which has its own TLS settings")
	case cfg.Cost < 0 || cfg.Timeout < 0 || cfg.MaxConns < 0:
		return nil, errors.New("client: Cost, Timeout and MaxConns must be positive, or 0 for the default")
	case cfg.MaxWaits < 0:
		return nil, errors.New("client: MaxWaits must be positive, or 0 for the default")
	}
	adaptive := cfg.Timeout == 0
	cfg.Cost, cfg.Timeout = cmp.Or(cfg.Cost, 1), cmp.Or(cfg.Timeout, defaultTimeout)
	cfg.MaxWaits = cmp.Or(cfg.MaxWaits, defaultMaxWaits)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if cfg.Token == "" { // the node's variable may hold the next one, too
		cfg.Token, _, _ = strings.Cut(os.Getenv("OPENCLAW_API_TOKEN"), ",")
		cfg.Token = strings.TrimSpace(cfg.Token)
	}
	if strings.ContainsFunc(cfg.Token, unicode.IsControl) { // every call would look like an outage
		return nil, errors.New("client: Token contains a control character, such as a line break")
	}
	if cfg.Key != nil && cfg.Keys != nil {
		return nil, errors.New("client: Key and Keys are mutually exclusive")
	}
	c := &Client{cfg: cfg, nodes: nodes, adaptive: adaptive, slow: slowCalls{calls: map[string]slowCall{}}, backlog: backlog{logger: cfg.Logger}}
	c.conns = newConnections(cfg)
	c.jobs = newScheduler(cfg.MaxWaits)
	c.window = window{patience: max(queueFor, cfg.Timeout), roundTrip: c.roundTrip}
	observers := maxObservers
	if cfg.Transport == nil {
		c.window.least, c.window.most = cmp.Or(cfg.MaxConns, minWindow), cmp.Or(cfg.MaxConns, maxWindow)
		observers = min(observers, max(1, c.window.least/6))
	}
	c.observer.slots = make(chan struct{}, observers)
	c.guard = c.newGuard(middleware.Config{Limit: cfg.Limit, Key: cfg.Key, Keys: cfg.Keys, Cost: cfg.Cost, Amounts: cfg.Amounts, Size: cfg.Size})
	c.breaker = gobreaker.NewCircuitBreaker[struct{}](gobreaker.Settings{
		Timeout:      openFor,
		ReadyToTrip:  func(n gobreaker.Counts) bool { return n.ConsecutiveFailures >= failuresToOpen },
		IsSuccessful: responded,
		IsExcluded:   func(err error) bool { return errors.Is(err, errAbandoned) || lacksFiles(err) },
	})
	return c, nil
}

// Close denies the queued requests that wait in memory, waits up to five seconds for refunds and settlements that are being retried and for
// observed responses, and closes idle connections.
func (c *Client) Close() {
	c.jobs.endHeld()
	deadline := time.Now().Add(observeWithin)
	c.backlog.wait()
	c.observer.wait(deadline)
	for _, n := range c.nodes {
		n.stopMonitoring()
	}
	c.conns.closeIdle()
}

// Result is a node's decision.
type Result struct {
	api.Take

	header http.Header // of the response
}

// CallError is the answer of a node that refuses a call: an unknown limit, a cost over the capacity, a missing token.
type CallError struct {
	Status int
	Detail string // what to do about it, in the node's words

	// Reason is set if the request was denied: the customer is blocked, or the cost exceeds the capacity. Do not fail open then.
	Reason api.Reason

	// Code identifies the error. Use it instead of the words of Detail. It is empty if the error is not from a node.
	Code api.Code
}

func (e *CallError) Error() string { return fmt.Sprintf("client: %d: %s", e.Status, e.Detail) }

// errAbandoned: the caller did not wait for the answer. That says nothing about the node.
var errAbandoned = errors.New("client: canceled by the caller")

// Take takes cost tokens of key's bucket. A dry bucket is a Result that is not Allowed. The error is
// a *CallError, or says why the node did not answer; nobody knows then whether it has taken.
func (c *Client) Take(ctx context.Context, limit, key string, cost int64) (*Result, error) {
	return c.take(ctx, onKey("take", limit, key, cost))
}

// TakeNamed is Take for a limit or group that counts by several keys. Their names are those of the node's config.
func (c *Client) TakeNamed(ctx context.Context, limit string, keys map[string]string, cost int64) (*Result, error) {
	return c.take(ctx, onKeys("take", limit, keys, cost))
}

func onKey(call, limit, key string, cost int64) string {
	return "/v1/" + call + "/" + url.PathEscape(limit) + "/" + url.PathEscape(key) + "?cost=" + strconv.FormatInt(cost, 10)
}

// maxQuery is how much of a URL keys may fill: a node accepts some 30 kB.
const maxQuery = 16 << 10

func onKeys(call, limit string, keys map[string]string, cost int64) string {
	return withKeys(call, limit, keys, url.Values{"cost": {strconv.FormatInt(cost, 10)}})
}

func withKeys(call, limit string, keys map[string]string, query url.Values) string {
	for name, value := range keys {
		query.Set(name, value)
	}
	if len(query.Encode()) > maxQuery { // otherwise a client with a long name would not be limited
		for name, value := range keys {
			query.Set(name, value[:min(len(value), maxQuery/3/len(keys))])
		}
	}
	return "/v1/" + call + "/" + url.PathEscape(limit) + "?" + query.Encode()
}

func (c *Client) take(ctx context.Context, path string) (*Result, error) {
	return c.decide(ctx, call{path: path, progress: new(progress)})
}

// decided adds what the header says to a decision, and tells whether it is one.
func decided(resp *http.Response, r *Result) bool {
	r.header = resp.Header
	if r.Allowed {
		return r.Limit != "" && resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusNoContent
	}
	return r.Limit != "" && resp.StatusCode == http.StatusTooManyRequests
}

// call is one request to the API.
type call struct {
	*progress // nil: ask creates it

	method string // "": POST
	path   string
	once   bool // it is not repeated if it may have been applied, unless the cluster honors its key

	// Of a call to the Rating API.
	header     http.Header
	body       string
	idempotent bool // every node counts it once, however often it is repeated

	replayOnly bool // see api.HeaderReplay
	check      bool // of a node's health, in the background

	takenAt time.Time // of the take that a refund undoes, if known

	// Of a call to a queue. Its path lacks "/wait"; see route.
	queue     *api.Queue
	wait      time.Duration
	remaining int64 // of a report

	// failover is set by the methods that never use the breaker, even if Config.Addr is set.
	failover bool

	// first, if set, has the record that the call concerns. It is asked before the other nodes, ready or not.
	first *node

	// Of a call by middleware: the value of api.HeaderRequest, and where to note what a node needs in it.
	description string
	needs       *atomic.Pointer[needs]
}

// ask makes a call whose response is a T. valid tells whether a node can have given it.
func ask[T any](ctx context.Context, c *Client, call call, valid func(resp *http.Response, out *T) bool) (*T, error) {
	call.failover = call.failover || c.cfg.Addr == ""
	if call.progress == nil {
		call.progress = new(progress)
	}
	var out *T // the latest valid response
	attempt := func(n *node) error {
		base := n.base
		resp, body, err := c.sendInTime(ctx, n, call)
		if err == nil {
			c.noteReadiness(n, resp)
			call.noteNeeds(resp)
			call.noteVoteTime(resp)
			err = refusal(resp, body)
		}
		if err == nil && resp.StatusCode == http.StatusBadRequest && call.isLong() { // from nginx or HAProxy: a node's 400 is a refusal
			err = tooLarge()
		}
		if err == nil && (call.failover || call.description != "") {
			err = gatewayRefusal(resp)
		}
		if err == nil && resp.StatusCode == http.StatusNoContent && (call.description != "" || call.operation() == "refund") {
			body = []byte(`{"allowed":true}`) // no limit applies
		}
		got := new(T)
		if err == nil && (json.Unmarshal(body, got) != nil || !valid(resp, got)) {
			err = unexpected(base, resp)
		}
		if err == nil {
			out, err = got, c.review(call, resp, body)
			c.noteGrant(call, n, resp)
		}
		call.inDoubt = call.inDoubt || err != nil && !call.unsent && !hadNoEffect(err)
		if ctx.Err() != nil && !responded(err) {
			err = fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
		}
		return err
	}
	try := c.tryAddr
	if call.failover {
		try = c.tryNodes
	}
	err := c.window.pass(ctx, call.subject(), call.namesReservation(), func() error { return try(ctx, call, attempt) })
	// An unconfirmed response stands if no better one follows: undecided must not fail open.
	if err != nil && (out == nil || errors.Is(err, errAbandoned) || isRejection(err)) {
		return nil, err
	}
	return out, nil
}

func unexpected(base string, resp *http.Response) error {
	return fmt.Errorf("client: unexpected response from %s: %s; check that the node is healthy and that Addr is its HTTP API", base, resp.Status)
}

// sendOnce makes a call to one node. The response's body is read and closed. announced is the value of api.HeaderTimeout, or 0.
func (c *Client) sendOnce(ctx context.Context, n *node, call call, timeout, announced time.Duration) (*http.Response, []byte, error) {
	base := n.base
	steps := &steps{began: time.Now(), onConnect: func(elapsed time.Duration) { c.noteConnect(n, elapsed) }}
	var extension func(time.Duration) time.Duration
	if c.adaptive {
		extension = steps.extension
	}
	ctx, cancel := withRunningTimeout(steps.trace(ctx), c.timeoutFor(n, call, timeout), extension)
	defer cancel()
	if call.once || call.key != "" || call.operation() == "renew" {
		var finish func()
		ctx, finish = call.traceConnections(ctx)
		defer finish()
	}
	req, err := call.newRequest(ctx, cmp.Or(call.method, http.MethodPost), base)
	if err != nil {
		return nil, nil, fmt.Errorf("client: %w", err)
	}
	if call.failover && !call.once {
		req.Header["Idempotency-Key"] = nil // not sent, but net/http then repeats the request if a pooled connection was stale
	}
	if c.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.cfg.Token)
	}
	if !call.takenAt.IsZero() {
		req.Header.Set(api.HeaderAge, strconv.FormatInt(time.Since(call.takenAt).Milliseconds(), 10))
	}
	if call.requireReady {
		req.Header.Set(api.HeaderRequireReady, "1")
	}
	if announced > 0 {
		req.Header.Set(api.HeaderTimeout, strconv.FormatInt(announced.Milliseconds(), 10))
	}
	if call.description != "" {
		req.Header.Set(api.HeaderRequest, call.description)
		req.Header.Set(api.HeaderAmounts, "optional")
	}
	if call.queue != nil {
		call.setQueueHeaders(req.Header)
	}
	pool := c.conns.acquire(call)
	defer c.conns.release(pool)
	resp, err := pool.Do(req)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		} else if failed, ok := errors.AsType[*url.Error](err); ok {
			failed.URL = base // the path and the query may have a secret key
		}
		if steps.connecting.Load() {
			err = unconnectedError{err}
		} else if errors.As(err, new(timeoutError)) && call.queue == nil {
			c.conns.timeoutsOf(req.URL.Hostname()).Add(1)
		}
		return nil, nil, fmt.Errorf("client: %s: %w", base, err)
	}
	defer resp.Body.Close()
	n.noteResponse(call, steps.sinceSent())
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReply))
	if err != nil {
		return nil, nil, fmt.Errorf("client: %s: %w", base, err)
	}
	return resp, body, nil
}

// refusal is a node's no to a call; nil if that is not what it is. A call that is too long is no outage: otherwise one client could
// end the limit for all.
func refusal(resp *http.Response, body []byte) error {
	status := resp.StatusCode
	if status < 400 || status == http.StatusTooManyRequests || status == http.StatusInternalServerError {
		return nil
	}
	var p struct {
		Detail string
		Reason api.Reason
		Code   api.Code
	}
	_ = json.Unmarshal(body, &p)
	switch status {
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge:
		p.Detail = cmp.Or(p.Detail, resp.Status)
	}
	if p.Detail == "" {
		return nil
	}
	return &CallError{Status: status, Detail: p.Detail, Reason: p.Reason, Code: p.Code}
}
