package embedded

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/middleware"
)

// Middleware implements node.Node.Middleware.
func (e *API) Middleware(cfg middleware.Config) func(next http.Handler) http.Handler {
	if err := cfg.Check(); err != nil {
		panic("node: Middleware: " + err.Error())
	}
	cfg.Logger = cmp.Or(cfg.Logger, e.Log)
	m := &guard{api: e, Guard: &middleware.Guard{Config: cfg, EmptyKeys: true}}
	return func(next http.Handler) http.Handler {
		return m.Handler(next, m.take)
	}
}

// DecideRequest implements node.Node.DecideRequest.
func (e *API) DecideRequest(r *http.Request, limit string, cfg middleware.Config) *middleware.Decision {
	cfg.Limit = limit
	cfg.OnFailure = cmp.Or(cfg.OnFailure, middleware.FailClosed)
	cfg.Logger = cmp.Or(cfg.Logger, e.Log)
	m := &guard{api: e, Guard: e.guard.With(cfg), refundable: true}
	m.EmptyKeys = true
	return m.Decide(r, m.take)
}

// Admit implements node.Node.Admit.
func (e *API) Admit(header http.Header, r *http.Request, client netip.Addr, cfg middleware.Config) middleware.Decision {
	cfg.OnFailure = cmp.Or(cfg.OnFailure, middleware.FailClosed)
	cfg.Logger = cmp.Or(cfg.Logger, e.Log)
	cfg.Count = nil
	if client.IsValid() {
		r = forwarded.WithAddress(r, client)
		cfg.TrustedProxies = nil
		cfg.ClientAddressHeader = ""
	}
	m := &guard{api: e, Guard: e.guard.With(cfg)}
	m.EmptyKeys = true
	return m.Admit(r, header, m.take)
}

// guard performs the takes of a middleware.Guard on a node in the same process.
type guard struct {
	*middleware.Guard
	api        *API
	refundable bool // the application may refund a take, even without Count
}

// refundByKeyWithin is slightly shorter than the time for which a node remembers a take's
// idempotency key. The refund of an older take omits that key, and states only how long ago the
// take was made.
const refundByKeyWithin = 5*time.Minute + 30*time.Second

// take implements middleware.Take.
func (m *guard) take(r *http.Request, answer http.Header, key string, keys map[string]string) (out middleware.Outcome, _ error) {
	cost, err := m.CostOf(r)
	if err != nil {
		return out, err
	}
	params := m.Params(r) // before the limits are looked up, as the callbacks may read the body
	source := sources.Get().(*inbound.Source)
	defer sources.Put(source)
	req := decision.Request{Name: m.Limit, Key: key, Cost: cost}
	if m.Count != nil || m.refundable && slices.ContainsFunc(m.api.Decisions.Limits(&req), func(l *limiter.Limit) bool { return l.Then != "" }) {
		// Mark the key as anonymous, so that a flood of requests cannot displace the stored
		// idempotency keys of charges.
		req.IdempotencyKey, req.Anonymous = rand.Text(), true
		req.SourceID = req.IdempotencyKey
	}
	if err := m.complete(&req, r, source, keys, params); err != nil {
		return out, withStatus(err)
	}
	var res decision.Result
	if err := m.api.Decisions.Do(&req, &res); err != nil {
		return out, withStatus(inbound.ForMiddleware(err))
	}
	if err := res.Err(); err != nil {
		return out, err
	}
	m.api.proxies.Note(m.Logger, m.addressChain(&req, r), !res.Allowed)
	headers.Set(answer, &res, m.api.Headers)
	if !res.Allowed {
		return middleware.Outcome{DeniedBy: res.Tightest().Limit.Name}, nil
	}
	if watches := m.api.Decisions.Watches(&res); watches != nil {
		out.Observe = func(status int) { m.api.Decisions.Report(watches, status) }
	}
	if (m.Count != nil || m.refundable) && !res.Skipped() && !slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return a.Backup }) {
		taken := r.Clone(r.Context()) // the handler may change its headers
		idempotencyKey, takenAt := req.IdempotencyKey, time.Now()
		honored := res.Key != decision.KeyIgnored
		out.Refund = func() error {
			again := decision.Request{Name: m.Limit, Key: key, Cost: cost, Caller: m.api.Caller, SourceID: idempotencyKey, Age: time.Since(takenAt)}
			if honored && again.Age < refundByKeyWithin {
				again.IdempotencyKey = idempotencyKey
			}
			if err := m.complete(&again, taken, new(inbound.Source), keys, params); err != nil {
				return err
			}
			return m.api.Decisions.Refund(&again, new(decision.Result))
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
func (m *guard) complete(req *decision.Request, r *http.Request, source *inbound.Source, keys, params map[string]string) error {
	req.AnyParts = true
	req.HasCost = true
	req.Missing = decision.MissingIsZero
	req.Middleware, req.Preflight = true, m.SkipPreflight && forwarded.IsPreflight(r)
	if m.ByAddress && strings.HasSuffix(req.Key, "/64") {
		req.SetKeyAddress(forwarded.ClientOrPeer(r, m.TrustedProxies, m.ClientAddressHeader))
	}
	source.Bind(req, m.direct(r), m.api.Trust, m.ConfiguredKeys)
	if params == nil && keys == nil {
		return nil
	}
	args, err := decision.ArgsOf(keys, params)
	return cmp.Or(err, m.api.Decisions.Parse(req, args))
}

// direct returns r with the client that the middleware's options select.
func (m *guard) direct(r *http.Request) caller.Request {
	if m.ClientAddressHeader == "" {
		return caller.DirectBehind(r, m.TrustedProxies)
	}
	return caller.Direct(forwarded.WithAddress(r, forwarded.ClientByHeader(r, m.TrustedProxies, m.ClientAddressHeader)))
}

// addressChain is like inbound.AddressChain, and also covers ByAddress, for which the middleware
// derives the key itself.
func (m *guard) addressChain(req *decision.Request, r *http.Request) forwarded.Chain {
	if !m.ByAddress {
		return inbound.AddressChain(req, m.api.Decisions.Limits(req))
	}
	client := forwarded.ClientByHeader(r, m.TrustedProxies, m.ClientAddressHeader)
	if !client.IsValid() {
		client, _ = forwarded.Peer(r)
	}
	return forwarded.ChainOf(r, client)
}

var sources = sync.Pool{New: func() any { return new(inbound.Source) }}
