package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/forwarded"
	"github.com/openclaw/edge/node/middleware"
)

// Middleware lets a request pass to next if the node allows it. The node's RateLimit fields are
// set on every answer that it decided, so that clients can pace themselves. [Client.MiddlewareFor] has more options.
//
// The node is sent the peer's address, and only those other parts of a request that the limits' conditions and keys read.
//
// A request that its client has given up meanwhile is not passed on, whatever OnFailure says.
// Without a Limit there is nothing to ask for: Middleware panics, when the server is put together.
func (c *Client) Middleware(next http.Handler) http.Handler {
	if c.cfg.Limit == "" {
		panic("client: Middleware requires Config.Limit")
	}
	return c.guard.RefundingHandler(next, c.guard.take)
}

// MiddlewareFor returns middleware for one limit or group. One client can serve any number of them, such as one for each route. OnFailure and
// Logger default to the client's. It panics if cfg is invalid.
func (c *Client) MiddlewareFor(cfg middleware.Config) func(next http.Handler) http.Handler {
	g := c.newGuard(cfg)
	if err := g.Check(); err != nil {
		panic("client: MiddlewareFor: " + err.Error())
	}
	return func(next http.Handler) http.Handler { return g.RefundingHandler(next, g.take) }
}

// guard takes for a middleware.Guard from a node.
type guard struct {
	middleware.Guard
	client *Client
	needs  atomic.Pointer[[]string] // the attributes that a node last asked for
}

func (c *Client) newGuard(cfg middleware.Config) *guard {
	cfg.Cost, cfg.OnFailure = cmp.Or(cfg.Cost, 1), cmp.Or(cfg.OnFailure, middleware.Fallback(c.cfg.OnFailure))
	cfg.Logger = cmp.Or(cfg.Logger, c.cfg.Logger).With("node", cmp.Or(c.cfg.Addr, strings.Join(c.cfg.Nodes, ",")))
	return &guard{client: c, Guard: middleware.Guard{Config: cfg, EmptyKeys: true}}
}

// take implements middleware.RefundableTake.
func (g *guard) take(r *http.Request, answer http.Header, key string, keys map[string]string) (refusedBy string, refund func() error, err error) {
	take := call{path: onKey("take", g.Limit, key, g.Cost), needs: &g.needs, progress: new(progress)}
	if key == "" || g.ConfiguredKeys {
		take.path = onKeys("take", g.Limit, keys, g.Cost)
	}
	for name, value := range g.Params(r) {
		take.path += "&" + url.QueryEscape(name) + "=" + url.QueryEscape(value)
	}
	res, err := g.takeDescribed(r, &take)
	for name, value := range keys {
		if value == "" && g.needs.Load() == nil { // no node has reported conditions, so every key is required, even during an outage
			return "", nil, &api.Refusal{Status: http.StatusUnprocessableEntity, Detail: "the key " + name + " is empty"}
		}
	}
	if no := (*CallError)(nil); errors.As(err, &no) {
		return "", nil, &api.Refusal{Status: no.Status, Detail: no.Detail, Reason: no.Reason}
	}
	if err != nil {
		return "", nil, err
	}
	if g.Key == nil && g.Keys == nil && !g.ConfiguredKeys && g.needs.Load() == nil {
		g.NoteAddressKey(r, res.UnusedKey)
	}
	if res.setHeader(answer); !res.Allowed {
		return res.Limit, nil, nil
	}
	if g.Count != nil && res.Limit != "" && !res.Backup {
		taken := time.Now()
		refund = func() error { return g.refund(context.WithoutCancel(r.Context()), take, taken) }
	}
	return "", refund, nil
}

// maxAttempts allows for a config that changes, or differs between nodes, while the client learns what the limits need.
const maxAttempts = 3

// takeDescribed adds a description of r to a take, and makes it. It repeats the call if the node asks for other attributes, in which case nothing
// was taken.
func (g *guard) takeDescribed(r *http.Request, take *call) (*Result, error) {
	for attempt := 1; ; attempt++ {
		if take.description = g.describe(r); len(take.description) > api.MaxDescription {
			return nil, &CallError{Status: http.StatusRequestHeaderFieldsTooLarge, Detail: "the request is too large to describe"}
		}
		if *take.progress = (progress{}); g.Count != nil {
			take.key = generateKey()
		}
		res, err := g.client.decide(r.Context(), *take)
		if no := (*CallError)(nil); attempt == maxAttempts || !errors.As(err, &no) || no.Status != http.StatusPreconditionRequired {
			return res, err
		}
	}
}

// describe returns the value of api.HeaderRequest.
func (g *guard) describe(r *http.Request) string {
	var needs []string
	if known := g.needs.Load(); known != nil {
		needs = *known
	}
	description := api.Describe(r, needs, g.Key == nil && g.Keys == nil)
	if client := forwarded.Client(r, g.TrustedProxies); client.IsValid() {
		description += "&" + api.AttrClient + "=" + client.String()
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
	if list := resp.Header.Get(api.HeaderNeeds); resp.StatusCode == http.StatusPreconditionRequired && list != "" && c.needs != nil {
		c.needs.Store(new(strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })))
	}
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
