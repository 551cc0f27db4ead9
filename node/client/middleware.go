package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// Middleware lets a request pass to next if the node allows it. The node's RateLimit fields are
// set on every answer that it decided, so that clients can pace themselves.
//
// A request that its client has given up meanwhile is not passed on, whatever OnFailure says.
// Without a Limit there is nothing to ask for: Middleware panics, when the server is put together.
func (c *Client) Middleware(next http.Handler) http.Handler {
	if c.cfg.Limit == "" {
		panic("client: Middleware requires Config.Limit")
	}
	return c.guard.Handler(next, c.takeFor)
}

// takeFor takes for a request.
func (c *Client) takeFor(r *http.Request, answer http.Header, key string, keys map[string]string) (refusedBy string, err error) {
	path := onKey("take", c.cfg.Limit, key, c.cfg.Cost)
	if key == "" {
		path = onKeys("take", c.cfg.Limit, keys, c.cfg.Cost)
	}
	for name, value := range c.guard.Params(r) {
		path += "&" + url.QueryEscape(name) + "=" + url.QueryEscape(value)
	}
	res, err := c.take(context.WithValue(r.Context(), optionalAmounts{}, true), path)
	if no := (*CallError)(nil); errors.As(err, &no) && no.Reason != "" {
		return "", &api.Refusal{Status: no.Status, Detail: no.Detail, Reason: no.Reason}
	}
	if err != nil {
		return "", err
	}
	res.setHeader(answer)
	if res.Allowed {
		return "", nil
	}
	return res.Limit, nil
}

// setHeader spells the names as the draft does, not as Go would (Ratelimit).
func (r *Result) setHeader(h http.Header) {
	for _, name := range []string{api.HeaderPolicy, api.HeaderRateLimit, api.HeaderRetryAfter, api.HeaderWarnedAt,
		api.HeaderLegacyLimit, api.HeaderLegacyRemaining, api.HeaderLegacyReset} {
		if value := r.header.Get(name); value != "" {
			h[name] = []string{value}
		}
	}
	if len(r.Warning) > 0 {
		h[api.HeaderWarning] = []string{strings.Join(r.Warning, ", ")}
	}
}

// optionalAmounts is the context key that makes a call send api.HeaderAmounts.
type optionalAmounts struct{}
