package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/caller"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/forwarded"
	"github.com/openclaw/edge/node/internal/headers"
	"github.com/openclaw/edge/node/internal/inbound"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/middleware"
)

// A node may run in the process of the server that asks it: see config.Config.Embedded. That server has its own ports, signals
// and metrics.

// Middleware limits requests as that of node/client does, with the same keys, headers and answers, and calls nobody. One that is
// wrongly configured panics, when the server is put together.
func (n *Node) Middleware(cfg middleware.Config) func(next http.Handler) http.Handler {
	if err := cfg.Check(); err != nil {
		panic("node: Middleware: " + err.Error())
	}
	cfg.Logger = cmp.Or(cfg.Logger, n.log)
	m := &embeddedMiddleware{node: n, Guard: &middleware.Guard{Config: cfg, EmptyKeys: true}}
	return func(next http.Handler) http.Handler { return m.RefundingHandler(next, m.take) }
}

// DecideRequest decides a request as Middleware does, for any framework. limit replaces cfg.Limit, and [middleware.Decision.Refund] replaces
// cfg.Count. OnFailure defaults to FailClosed. If cfg is invalid, the request is rejected with 500.
func (n *Node) DecideRequest(r *http.Request, limit string, cfg middleware.Config) *middleware.Decision {
	cfg.Limit, cfg.OnFailure, cfg.Logger = limit, cmp.Or(cfg.OnFailure, middleware.FailClosed), cmp.Or(cfg.Logger, n.log)
	m := &embeddedMiddleware{node: n, Guard: n.guard.With(cfg), refundable: true}
	m.EmptyKeys = true
	return m.Decide(r, m.take)
}

// embeddedMiddleware takes for a Guard in this process.
type embeddedMiddleware struct {
	*middleware.Guard
	node       *Node
	refundable bool // the application may refund a take, even without Count
}

// refundByKeyWithin is a little less than the record of a take lasts. A slower response is refunded by its age instead.
const refundByKeyWithin = 5*time.Minute + 30*time.Second

// take implements middleware.RefundableTake.
func (m *embeddedMiddleware) take(r *http.Request, answer http.Header, key string, keys map[string]string) (_ string, refund func() error, _ error) {
	cost, err := m.CostOf(r)
	if err != nil {
		return "", nil, err
	}
	params := m.Params(r) // before the limits are looked up, as the callbacks may read the body
	source := sources.Get().(*inbound.Source)
	defer sources.Put(source)
	req := decision.Request{Name: m.Limit, Key: key, Cost: cost}
	if m.Count != nil || m.refundable && slices.ContainsFunc(m.node.decisions.Limits(&req), func(l *limiter.Limit) bool { return l.Then != "" }) {
		req.IdempotencyKey, req.Anonymous = rand.Text(), true // a flood of requests must not displace the keys of charges
		req.SourceID = req.IdempotencyKey
	}
	if err := m.complete(&req, r, source, keys, params); err != nil {
		return "", nil, err
	}
	var res decision.Result
	if err := m.node.decisions.Do(&req, &res); err != nil {
		return "", nil, inbound.ForMiddleware(err)
	}
	if err := res.Err(); err != nil {
		return "", nil, err
	}
	headers.Set(answer, &res, headers.Options{Legacy: m.node.cfg.LegacyHeaders})
	if !res.Allowed {
		return res.Tightest().Limit.Name, nil, nil
	}
	if (m.Count != nil || m.refundable) && !res.Skipped() && !slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return a.Backup }) {
		taken := r.Clone(r.Context()) // the handler may change its headers
		idempotencyKey, takenAt := req.IdempotencyKey, time.Now()
		honored := res.Key != decision.KeyIgnored
		refund = func() error {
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
	return "", refund, nil
}

// complete makes req, which has its Name, Key and Cost, the take for r.
func (m *embeddedMiddleware) complete(req *decision.Request, r *http.Request, source *inbound.Source, keys, params map[string]string) error {
	req.AnyParts, req.HasCost, req.Missing = true, true, decision.MissingIsZero
	req.Middleware, req.Preflight = true, m.SkipPreflight && forwarded.IsPreflight(r)
	ownKeys := false
	if m.Key == nil && m.Keys == nil {
		limits := m.node.decisions.Limits(req)
		if ownKeys = m.ConfiguredKeys || inbound.OwnKeys(limits); !ownKeys {
			m.NoteAddressKey(r, inbound.UnusedKey(limits))
		}
	}
	source.Bind(req, caller.DirectBehind(r, m.TrustedProxies), m.node.trust(), ownKeys)
	if params == nil && keys == nil {
		return nil
	}
	args, err := decision.ArgsOf(keys, params)
	return cmp.Or(err, m.node.decisions.Parse(req, args))
}

func (n *Node) trust() inbound.Trust {
	return inbound.Trust{Proxies: n.cfg.TrustedProxies, Tokens: n.tokens}
}

var sources = sync.Pool{New: func() any { return new(inbound.Source) }}

// Metrics is all that the node counts, for the registry of the server that it runs in. What is about the process or the node's own
// listeners is left out.
func (n *Node) Metrics() prometheus.Collector { return n.counts }

// follow is serve without listeners and signals: it applies changes of the file, until ctx is done.
func (n *Node) follow(ctx context.Context) error {
	if n.cfg.Started != nil {
		n.cfg.Started(config.Addresses{Gossip: n.gossipAddr()})
	}
	if n.cfg.File == "" {
		<-ctx.Done()
		return nil
	}
	reload, err := newReloader(n)
	if err != nil {
		return err
	}
	return reload.watcher()(ctx)
}
