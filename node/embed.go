package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/middleware"
)

// This file supports a node that is embedded in the process of an application server; see
// config.Config.Embedded. That server owns the ports, the signal handlers and the metrics registry.

// Start calls Run in a new goroutine, and waits until the node has opened its data directory and
// its ports. It returns the error of a node that cannot start. Otherwise, stopped receives the
// result of Run. A node in a cluster may not be [Node.Ready] yet.
func (n *Node) Start(ctx context.Context) (stopped <-chan error, err error) {
	started, ended := make(chan struct{}), make(chan error, 1)
	callback := n.cfg.Started
	n.cfg.Started = func(a config.Addresses) {
		if callback != nil {
			callback(a)
		}
		close(started)
	}
	go func() { ended <- n.Run(ctx) }()
	select {
	case <-started:
		return ended, nil
	case err := <-ended:
		return nil, cmp.Or(err, ctx.Err())
	}
}

// Middleware returns HTTP middleware that limits requests like the middleware of node/client, with
// the same keys, headers and responses, but decides them in this process. It panics if cfg is
// invalid, so that the mistake shows when the server is set up.
func (n *Node) Middleware(cfg middleware.Config) func(next http.Handler) http.Handler {
	if err := cfg.Check(); err != nil {
		panic("node: Middleware: " + err.Error())
	}
	cfg.Logger = cmp.Or(cfg.Logger, n.log)
	m := &embeddedMiddleware{node: n, Guard: &middleware.Guard{Config: cfg, EmptyKeys: true}}
	return func(next http.Handler) http.Handler {
		return m.Handler(next, m.take)
	}
}

// DecideRequest decides a request as Middleware does, for any framework. limit replaces cfg.Limit,
// and [middleware.Decision.Refund] replaces cfg.Count. OnFailure defaults to FailClosed. If cfg is
// invalid, the request is rejected with 500. Pass the status of the response to
// [middleware.Decision.Observe].
func (n *Node) DecideRequest(r *http.Request, limit string, cfg middleware.Config) *middleware.Decision {
	cfg.Limit = limit
	cfg.OnFailure = cmp.Or(cfg.OnFailure, middleware.FailClosed)
	cfg.Logger = cmp.Or(cfg.Logger, n.log)
	m := &embeddedMiddleware{node: n, Guard: n.guard.With(cfg), refundable: true}
	m.EmptyKeys = true
	return m.Decide(r, m.take)
}

// Admit is a cheaper DecideRequest, for a server that finds the client's address itself. A valid
// client replaces cfg.TrustedProxies and the node's trusted_proxies. Admit adds the rate limit
// headers to header, which is the response's, and leaves Decision.Headers nil. The result cannot be
// refunded, and cfg.Count is ignored.
func (n *Node) Admit(header http.Header, r *http.Request, client netip.Addr, cfg middleware.Config) middleware.Decision {
	cfg.OnFailure = cmp.Or(cfg.OnFailure, middleware.FailClosed)
	cfg.Logger = cmp.Or(cfg.Logger, n.log)
	cfg.Count = nil
	if client.IsValid() {
		r = forwarded.WithAddress(r, client)
		cfg.TrustedProxies = nil
		cfg.ClientAddressHeader = ""
	}
	m := &embeddedMiddleware{node: n, Guard: n.guard.With(cfg)}
	m.EmptyKeys = true
	return m.Admit(r, header, m.take)
}

// WithCountedPath is for a server that rewrites r.URL. It returns a copy of r for which count_when
// sees path, which is percent-encoded, instead of the rewritten path, so that no client is banned
// for a path that it has not requested. count_when still sees r.RequestURI too.
func WithCountedPath(r *http.Request, path string) *http.Request {
	return forwarded.WithCountedPath(r, path)
}

// embeddedMiddleware performs the takes of a middleware.Guard on a node in the same process.
type embeddedMiddleware struct {
	*middleware.Guard
	node       *Node
	refundable bool // the application may refund a take, even without Count
}

// refundByKeyWithin is slightly shorter than the time for which a node remembers a take's
// idempotency key. The refund of an older take omits that key, and states only how long ago the
// take was made.
const refundByKeyWithin = 5*time.Minute + 30*time.Second

// take implements middleware.Take.
func (m *embeddedMiddleware) take(r *http.Request, answer http.Header, key string, keys map[string]string) (out middleware.Outcome, _ error) {
	cost, err := m.CostOf(r)
	if err != nil {
		return out, err
	}
	params := m.Params(r) // before the limits are looked up, as the callbacks may read the body
	source := sources.Get().(*inbound.Source)
	defer sources.Put(source)
	req := decision.Request{Name: m.Limit, Key: key, Cost: cost}
	if m.Count != nil || m.refundable && slices.ContainsFunc(m.node.decisions.Limits(&req), func(l *limiter.Limit) bool { return l.Then != "" }) {
		// Mark the key as anonymous, so that a flood of requests cannot displace the stored
		// idempotency keys of charges.
		req.IdempotencyKey, req.Anonymous = rand.Text(), true
		req.SourceID = req.IdempotencyKey
	}
	if err := m.complete(&req, r, source, keys, params); err != nil {
		return out, withStatus(err)
	}
	var res decision.Result
	if err := m.node.decisions.Do(&req, &res); err != nil {
		return out, withStatus(inbound.ForMiddleware(err))
	}
	if err := res.Err(); err != nil {
		return out, err
	}
	m.node.proxies.Note(m.Logger, m.addressChain(&req, r), !res.Allowed)
	headers.Set(answer, &res, headers.Options{Legacy: m.node.cfg.LegacyHeaders, UnixReset: m.node.cfg.UnixReset, Limiter: m.node.Limiter})
	if !res.Allowed {
		return middleware.Outcome{DeniedBy: res.Tightest().Limit.Name}, nil
	}
	if watches := decision.Watches(&m.node.decisions, &res); watches != nil {
		out.Observe = func(status int) { m.node.decisions.Report(watches, status) }
	}
	if (m.Count != nil || m.refundable) && !res.Skipped() && !slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return a.Backup }) {
		taken := r.Clone(r.Context()) // the handler may change its headers
		idempotencyKey, takenAt := req.IdempotencyKey, time.Now()
		honored := res.Key != decision.KeyIgnored
		out.Refund = func() error {
			again := decision.Request{Name: m.Limit, Key: key, Cost: cost, Caller: m.node.program, SourceID: idempotencyKey, Age: time.Since(takenAt)}
			if honored && again.Age < refundByKeyWithin {
				again.IdempotencyKey = idempotencyKey
			}
			if err := m.complete(&again, taken, new(inbound.Source), keys, params); err != nil {
				return err
			}
			return m.node.decisions.Refund(&again, new(decision.Result))
		}
	}
	return out, nil
}

// withStatus gives an unknown limit the status that it has in the HTTP API, by which the middleware
// tells a mistake from an outage. The result still wraps err.
func withStatus(err error) error {
	if errors.Is(err, limiter.ErrUnknownLimit) {
		return unknownLimit{err}
	}
	return err
}

type unknownLimit struct{ error }

func (e unknownLimit) Unwrap() []error {
	return []error{e.error, &api.Refusal{Status: http.StatusNotFound, Code: api.CodeUnknownLimit, Detail: e.Error()}}
}

// complete fills in the remaining fields of req, the take for r. The caller must have set Name, Key
// and Cost.
func (m *embeddedMiddleware) complete(req *decision.Request, r *http.Request, source *inbound.Source, keys, params map[string]string) error {
	req.AnyParts = true
	req.HasCost = true
	req.Missing = decision.MissingIsZero
	req.Middleware, req.Preflight = true, m.SkipPreflight && forwarded.IsPreflight(r)
	if m.ByAddress && strings.HasSuffix(req.Key, "/64") {
		decision.SetKeyAddress(req, forwarded.ClientOrPeer(r, m.TrustedProxies, m.ClientAddressHeader))
	}
	source.Bind(req, m.direct(r), m.node.trust(), m.ConfiguredKeys)
	if params == nil && keys == nil {
		return nil
	}
	args, err := decision.ArgsOf(keys, params)
	return cmp.Or(err, m.node.decisions.Parse(req, args))
}

// direct returns r with the client that the middleware's options select.
func (m *embeddedMiddleware) direct(r *http.Request) caller.Request {
	if m.ClientAddressHeader == "" {
		return caller.DirectBehind(r, m.TrustedProxies)
	}
	return caller.Direct(forwarded.WithAddress(r, forwarded.ClientByHeader(r, m.TrustedProxies, m.ClientAddressHeader)))
}

// addressChain is like inbound.AddressChain, and also covers ByAddress, for which the middleware
// derives the key itself.
func (m *embeddedMiddleware) addressChain(req *decision.Request, r *http.Request) forwarded.Chain {
	if !m.ByAddress {
		return inbound.AddressChain(req, m.node.decisions.Limits(req))
	}
	client := forwarded.ClientByHeader(r, m.TrustedProxies, m.ClientAddressHeader)
	if !client.IsValid() {
		client, _ = forwarded.Peer(r)
	}
	return forwarded.ChainOf(r, client)
}

func (n *Node) trust() inbound.Trust {
	return inbound.Trust{Proxies: n.cfg.TrustedProxies, Tokens: n.tokens}
}

var sources = sync.Pool{New: func() any { return new(inbound.Source) }}

// Metrics returns a collector of the node's metrics, for the registry of the server that embeds the
// node. It omits the metrics of the process and of the node's own listeners.
func (n *Node) Metrics() prometheus.Collector { return n.counts }
