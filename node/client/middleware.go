package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/middleware"
)

// Middleware lets a request pass to next if the node allows it. The node's RateLimit fields are
// set on every answer that it decided, so that clients can pace themselves. [Client.MiddlewareFor] has more options.
//
// The node is sent the peer's address, and only those other parts of a request that the limits' conditions and keys read.
//
// A request whose context has ended meanwhile gets 503, whatever OnFailure says.
// Middleware panics unless the Config has Limit, and Key or Keys.
func (c *Client) Middleware(next http.Handler) http.Handler {
	if c.cfg.Limit == "" {
		panic("client: Middleware requires Config.Limit")
	}
	if c.cfg.Key == nil && c.cfg.Keys == nil {
		panic("client: Middleware has no key: set Config.Key or Config.Keys to a function of the request, or call MiddlewareFor with " +
			"ConfiguredKeys: true to read the keys as the nodes' config defines them, or ByAddress: true to count by the client's address")
	}
	return c.guard.Handler(next, c.guard.take)
}

// MiddlewareFor returns middleware for one limit or group. One client can serve any number of them, such as one for each route. OnFailure and
// Logger default to the client's. It panics if cfg is invalid.
func (c *Client) MiddlewareFor(cfg middleware.Config) func(next http.Handler) http.Handler {
	g := c.newGuard(cfg)
	if err := g.Check(); err != nil {
		panic("client: MiddlewareFor: " + err.Error())
	}
	return func(next http.Handler) http.Handler {
		return g.Handler(next, g.take)
	}
}

// DecideRequest decides a request as the middleware does, for any framework: it applies conditions, configured keys and OnFailure. limit
// replaces cfg.Limit, and [middleware.Decision.Refund] replaces cfg.Count. If cfg is invalid, the request is rejected with 500. Pass the status of
// the response to [middleware.Decision.Observe].
func (c *Client) DecideRequest(r *http.Request, limit string, cfg middleware.Config) *middleware.Decision {
	cfg.Limit = limit
	g := &guard{client: c, Guard: c.guard.With(c.withDefaults(cfg)), refundable: true}
	use := limitUse{limit, cfg.ConfiguredKeys}
	cached, _ := c.needs.Load(use)
	known, _ := cached.(*needs)
	g.needs.Store(known)
	d := g.Decide(r, g.take)
	if learned := g.needs.Load(); learned != known {
		c.needs.Store(use, learned)
	}
	return d
}

// limitUse is what the attributes that a node needs depend on.
type limitUse struct {
	limit          string
	configuredKeys bool
}

// needs lists attributes of requests.
type needs struct {
	all  []string
	keys []string // those that the keys read
}

// guard takes for a middleware.Guard from a node.
type guard struct {
	*middleware.Guard
	client     *Client
	needs      atomic.Pointer[needs] // what a node last asked for
	refundable bool                  // the application may refund a take, even without Count
}

func (c *Client) newGuard(cfg middleware.Config) *guard {
	if cfg.Fallback != (middleware.FallbackLimit{}) { // c.guard has the client's buckets
		return &guard{client: c, Guard: c.guard.With(c.withDefaults(cfg))}
	}
	return &guard{client: c, Guard: &middleware.Guard{Config: c.withDefaults(cfg), EmptyKeys: true}}
}

func (c *Client) withDefaults(cfg middleware.Config) middleware.Config {
	cfg.OnFailure = cmp.Or(cfg.OnFailure, middleware.Fallback(c.cfg.OnFailure))
	cfg.Logger = cmp.Or(cfg.Logger, c.cfg.Logger).With("node", cmp.Or(c.cfg.Addr, strings.Join(c.cfg.Nodes, ",")))
	return cfg
}

func (g *guard) knownNeeds() []string {
	if known := g.needs.Load(); known != nil {
		return known.all
	}
	return nil
}

// readsRequest reports whether a node has asked for any part of a request.
func (g *guard) readsRequest() bool {
	return slices.ContainsFunc(g.knownNeeds(), func(name string) bool { return name != forwarded.AttrKeyed })
}

// take implements middleware.Take.
func (g *guard) take(r *http.Request, answer http.Header, key string, keys map[string]string) (out middleware.Outcome, _ error) {
	cost, err := g.CostOf(r)
	if err != nil {
		return out, err
	}
	params, preflight := g.Params(r), g.SkipPreflight && forwarded.IsPreflight(r)
	take := call{path: g.path(key, keys, cost) + encode(params), needs: &g.needs, progress: new(progress)}
	take.failover = g.OnFailure == middleware.FailOpenOnOutage // see Config.Addr
	res, err := g.takeDescribed(r, &take)
	for name, value := range keys {
		if value == "" && !preflight && !g.readsRequest() { // no node has reported conditions, so every key is required, even during an outage
			return out, &api.Refusal{Status: http.StatusUnprocessableEntity, Detail: "the key " + name + " is empty"}
		}
	}
	if known := g.needs.Load(); known != nil {
		out.Needs = known.keys
	}
	if no := (*CallError)(nil); errors.As(err, &no) {
		return out, &api.Refusal{Status: no.Status, Detail: no.Detail, Reason: no.Reason, Code: no.Code}
	}
	if err != nil {
		return out, err
	}
	if g.Key == nil && g.Keys == nil {
		g.checkAddress(r, res)
	}
	if res.setHeader(answer); !res.Allowed {
		return middleware.Outcome{DeniedBy: res.Limit}, nil
	}
	out.Observe = g.observerOf(take, res)
	if (g.Count != nil || g.refundable) && res.Limit != "" && !res.Backup {
		taken := time.Now()
		out.Refund = func() error { return g.refund(context.WithoutCancel(r.Context()), take, taken) }
	}
	return out, nil
}

// checkAddress warns of signs that the client's address is wrong. If the node's trusted_proxies
// determine the address, that is left to the node.
func (g *guard) checkAddress(r *http.Request, res *Result) {
	client := forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader)
	if g.ByAddress && !client.IsValid() {
		client, _ = forwarded.Peer(r)
	}
	g.client.proxies.Note(g.Logger, forwarded.ChainOf(r, client), !res.Allowed)
}

func (g *guard) path(key string, keys map[string]string, cost int64) string {
	if key == "" || g.ConfiguredKeys {
		return onKeys("take", g.Limit, keys, cost)
	}
	return onKey("take", g.Limit, key, cost)
}

// encode returns parameters as the continuation of a query.
func encode(params map[string]string) (query string) {
	for name, value := range params {
		query += "&" + url.QueryEscape(name) + "=" + url.QueryEscape(value)
	}
	return query
}

// maxAttempts allows for a config that changes, or differs between nodes, while the client learns what the limits need.
const maxAttempts = 3

// takeDescribed adds a description of r to a take, and makes it. It repeats the call if the node asks for other attributes, in which case nothing
// was taken.
func (g *guard) takeDescribed(r *http.Request, take *call) (*Result, error) {
	for attempt := 1; ; attempt++ {
		needs := g.knownNeeds()
		take.description = g.describe(r, needs)
		if len(take.path)+len(take.description) > forwarded.MaxDescribed {
			return nil, tooLarge()
		}
		if *take.progress = (progress{}); g.Count != nil || slices.Contains(needs, forwarded.AttrKeyed) {
			take.key = generateKey()
		}
		res, err := g.client.decide(r.Context(), *take)
		if no := (*CallError)(nil); attempt == maxAttempts || !errors.As(err, &no) || no.Status != http.StatusPreconditionRequired {
			return res, err
		}
	}
}

func tooLarge() error {
	return &CallError{Status: http.StatusRequestHeaderFieldsTooLarge, Detail: "the request is too large to describe"}
}

// isLong reports whether a proxy in front of the node may reject the call for the length of its description. That must not count as an outage, or
// any client could escape its limit with a long header.
func (c call) isLong() bool { return len(c.description) > api.MaxDescription }

// http1Transport returns the transport for long calls. Over HTTP/2, nginx responds to a long header by closing the connection, which looks like an
// outage to all calls that share it.
func http1Transport(transport http.RoundTripper) http.RoundTripper {
	pool, ok := transport.(*http.Transport)
	if !ok || pool.Protocols != nil && !pool.Protocols.HTTP1() {
		return transport
	}
	pool = pool.Clone()
	pool.Protocols = new(http.Protocols)
	pool.Protocols.SetHTTP1(true)
	if pool.TLSClientConfig != nil {
		pool.TLSClientConfig.NextProtos = nil
	}
	return pool
}

// describe returns the value of api.HeaderRequest.
func (g *guard) describe(r *http.Request, needs []string) string {
	description := api.Describe(r, needs, g.ConfiguredKeys)
	if client := forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader); client.IsValid() {
		description += "&" + api.AttrClient + "=" + client.String()
	}
	if g.ByAddress {
		if address := forwarded.ClientOrPeer(r, g.TrustedProxies, g.ClientAddressHeader); address.Is6() {
			description += "&" + forwarded.AttrKeyAddress + "=" + address.String()
		}
	}
	if forwarded.Replaced(r).IsValid() {
		description += "&" + forwarded.AttrReplaced + "=1"
	}
	if g.SkipPreflight && forwarded.IsPreflight(r) {
		description += "&" + forwarded.AttrPreflight + "=1"
	}
	if g.refundable {
		description += "&" + forwarded.AttrRefundable + "=1"
	}
	return description
}

// refund undoes a take that was allowed: by its key if the nodes have a record of it, and otherwise by its age.
func (g *guard) refund(ctx context.Context, take call, taken time.Time) error {
	if !take.honored || time.Since(taken) > rememberedFor {
		take.takenAt = taken
		return g.client.refund(ctx, take, "")
	}
	if err := g.client.refund(ctx, take, take.key); !isTemporary(err) {
		return err
	}
	g.client.refundLater(ctx, take)
	return nil
}

// noteNeeds remembers the attributes that a response to a described call asks for.
func (c call) noteNeeds(resp *http.Response) {
	list := resp.Header.Get(api.HeaderNeeds)
	if resp.StatusCode != http.StatusPreconditionRequired || list == "" || c.needs == nil {
		return
	}
	split := func(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
	c.needs.Store(&needs{all: split(list), keys: split(resp.Header.Get(forwarded.HeaderKeyNeeds))})
}

// setHeader spells the names as the draft does, not as Go would (Ratelimit).
func (r *Result) setHeader(h http.Header) {
	for _, name := range []string{api.HeaderPolicy, api.HeaderRateLimit, api.HeaderRetryAfter, api.HeaderWarnedAt, api.HeaderReason,
		api.HeaderLegacyLimit, api.HeaderLegacyRemaining, api.HeaderLegacyReset} {
		if value := r.header.Get(name); value != "" {
			h[name] = []string{value}
		}
	}
	if len(r.Warning) > 0 {
		h[api.HeaderWarning] = []string{strings.Join(r.Warning, ", ")}
	}
}
