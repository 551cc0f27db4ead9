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
// The node is sent the peer's address, and only those other parts of a request that the limits' conditions and keys read.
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
	res, err := c.takeDescribed(r, path)
	for name, value := range keys {
		if value == "" && c.needs.Load() == nil { // no node has reported conditions, so every key is required, even during an outage
			return "", &api.Refusal{Status: http.StatusUnprocessableEntity, Detail: "the key " + name + " is empty"}
		}
	}
	if no := (*CallError)(nil); errors.As(err, &no) {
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

// maxAttempts allows for a config that changes, or differs between nodes, while the client learns what the limits need.
const maxAttempts = 3

// takeDescribed takes with a description of r. It repeats the call if the node asks for other attributes, in which case nothing was taken.
func (c *Client) takeDescribed(r *http.Request, path string) (*Result, error) {
	for attempt := 1; ; attempt++ {
		var needs []string
		if known := c.needs.Load(); known != nil {
			needs = *known
		}
		description := api.Describe(r, needs, c.cfg.Key == nil && c.cfg.Keys == nil)
		if len(description) > api.MaxDescription {
			return nil, &CallError{Status: http.StatusRequestHeaderFieldsTooLarge, Detail: "the request is too large to describe"}
		}
		res, err := c.take(context.WithValue(r.Context(), describing{}, description), path)
		if no := (*CallError)(nil); attempt == maxAttempts || !errors.As(err, &no) || no.Status != http.StatusPreconditionRequired {
			return res, err
		}
	}
}

// noteNeeds remembers the attributes that a response asks for.
func (c *Client) noteNeeds(resp *http.Response) {
	if resp.StatusCode == http.StatusPreconditionRequired {
		needs := strings.FieldsFunc(resp.Header.Get(api.HeaderNeeds), func(r rune) bool { return r == ',' || r == ' ' })
		c.needs.Store(&needs)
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

// describing is the context key of a middleware's call. Its value is sent as api.HeaderRequest, together with api.HeaderAmounts.
type describing struct{}
