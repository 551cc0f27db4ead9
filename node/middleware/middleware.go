// Package middleware rate limits an http.Handler. It works with any source of decisions:
// node/client asks a remote node, and a node embedded in the server's process decides locally
// (node.Node.Middleware).
//
//	request ─▶ Guard ─▶ key ─▶ Take
//	             ├─ allowed:      next handler, RateLimit fields set
//	             ├─ refused:      429 problem+json; Retry-After unless the cost exceeds the capacity
//	             ├─ blocked:      403
//	             ├─ no valid key: 400
//	             └─ no decision:  as OnFailure says: next handler or 503; a mistake such as an unknown limit never passes
package middleware

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// Fallback selects what happens to a request when no decision is available, as in an outage.
type Fallback int

// The zero Fallback is invalid, so that applications must choose explicitly.
const (
	// FailOpen decides like [FailOpenOnOutage].
	FailOpen Fallback = iota + 1

	// FailClosed rejects the request with 503.
	FailClosed

	// FailOpenOnOutage admits the request without a limit if no node can decide it. If a node
	// rejects the call, as for an unknown limit, a wrong API token or a concurrency limit, the
	// request gets 500.
	FailOpenOnOutage
)

// Config says which requests are limited, and by what. Limit and OnFailure are required, and so is
// exactly one of Key, Keys, ConfiguredKeys and ByAddress.
type Config struct {
	Limit     string                                  // the limit or group that requests count against
	Key       func(r *http.Request) string            // returns the request's key; "" is rejected with 400
	Keys      func(r *http.Request) map[string]string // returns named keys, such as org and user, instead of Key; "" is valid if its limits are skipped
	Cost      int64                                   // tokens for each request; 0 means 1
	OnFailure Fallback                                // applies when there is no decision, as in an outage
	Logger    *slog.Logger                            // logs failed checks, at most every ten seconds; nil means slog.Default()

	// Amounts returns what a request uses of the amounts that limits count, such as tokens. A limit
	// whose amount is missing takes nothing, and denies the request only if it has nothing left.
	// Outside a group, Cost stands for a missing amount.
	Amounts func(r *http.Request) map[string]int64

	// Size returns the capacity and the refill rate, such as "600/m", for limits with sized_by:
	// caller. If Size is nil, or returns 0 and "", the configured maximum applies.
	Size func(r *http.Request) (capacity int64, refillRate string)

	// ConfiguredKeys reads each key from the request as its limit's config says. A client can
	// choose its headers, so authentication must set or verify those that are keys.
	ConfiguredKeys bool

	// ByAddress counts by the client's address, whatever key the config names. For IPv6, that is
	// its /64 or the limit's ipv6_prefix.
	ByAddress bool

	// TrustedProxies are the proxies whose X-Forwarded-For gives the client's address. A Unix
	// socket counts as 127.0.0.1. An empty, non-nil list trusts no proxy. Later middleware inherits
	// the resulting address. If the list is nil, the client is the connection's peer, except with
	// ConfiguredKeys, where the node's trusted_proxies apply.
	TrustedProxies []netip.Prefix

	// Skip lets a request pass without a limit if it returns true. It may be nil.
	Skip func(r *http.Request) bool

	// OnDenied writes the response to a request that is denied or blocked, instead of p.Write. The
	// rate limit headers are set. It may be nil.
	OnDenied func(w http.ResponseWriter, r *http.Request, p api.Problem)

	// Count selects, by status, the responses that count against the limit; see Failed and
	// Successful. Every request takes its tokens first, so that parallel requests cannot exceed the
	// limit, and is refunded if Count returns false. With a remote node, refunds need the API
	// token. If Count is nil, all responses count.
	Count func(status int) bool

	// CostFunc returns the cost of each request, instead of Cost. A request that costs 0 is served
	// unless its customer is blocked or locked out. A negative cost is rejected with 500.
	CostFunc func(r *http.Request) int64

	// SkipPreflight lets a CORS preflight skip the limits whose keys it lacks. That is an OPTIONS
	// request with Origin, Access-Control-Request-Method and no body. Anyone can send one, so do
	// not serve data for it.
	SkipPreflight bool

	// ClientAddressHeader names the header in which a hosting platform or a CDN sends the client's
	// address, such as Fly-Client-IP. It requires TrustedProxies, and is read only from those.
	// Unless it has exactly one address, X-Forwarded-For applies. The platform must overwrite the
	// header.
	ClientAddressHeader string

	// Fallback limits requests in this process during an outage, instead of admitting them all.
	// Each request takes one token from a bucket for its Key or Keys, or else for the client's
	// address. It cannot be combined with FailClosed. The zero value means no fallback.
	Fallback FallbackLimit
}

const headerNameBytes = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

var errNegativeCost = errors.New("Config.CostFunc returned a negative cost")

// CostOf returns the cost of a request. A Take that calls it must return its error unchanged.
func (c *Config) CostOf(r *http.Request) (int64, error) {
	if c.CostFunc == nil {
		return cmp.Or(c.Cost, 1), nil
	}
	cost := c.CostFunc(r)
	switch {
	case cost < 0:
		return 0, errNegativeCost
	case cost > forwarded.MaxCost: // a node would reject this cost as invalid, and that error could fail open
		return 0, api.ExceedsCapacity(c.Limit, cost, forwarded.MaxCost)
	}
	return cost, nil
}

// Failed is a Config.Count for responses with a status of 400 or more.
func Failed(status int) bool { return status >= http.StatusBadRequest }

// Successful is a Config.Count for responses with a status below 400.
func Successful(status int) bool { return !Failed(status) }

// Params returns the amounts and the size for a request, as the parameters of a take. It returns
// nil if there are none.
func (c *Config) Params(r *http.Request) map[string]string {
	if c.Amounts == nil && c.Size == nil {
		return nil
	}
	params := map[string]string{}
	if c.Amounts != nil {
		for name, n := range c.Amounts(r) {
			params[name] = strconv.FormatInt(n, 10)
		}
	}
	if c.Size != nil {
		if capacity, rate := c.Size(r); capacity != 0 || rate != "" {
			params["capacity"], params["refill_rate"] = strconv.FormatInt(capacity, 10), rate
		}
	}
	return params
}

func (c *Config) keySources() (n int) {
	for _, set := range [...]bool{c.Key != nil, c.Keys != nil, c.ConfiguredKeys, c.ByAddress} {
		if set {
			n++
		}
	}
	return n
}

// Check returns an error if the Config is incomplete or contradictory.
func (c *Config) Check() error {
	switch {
	case c.Limit == "":
		return errors.New("Config.Limit is not set: specify a limit or group")
	case c.OnFailure < FailOpen || c.OnFailure > FailOpenOnOutage:
		return errors.New("Config.OnFailure is not set: choose FailOpenOnOutage or FailClosed")
	case c.keySources() == 0:
		return errors.New("Config has no key: set ConfiguredKeys: true to read the keys as the nodes' config defines them, " +
			"ByAddress: true to count by the client's address, or Key or Keys to a function of the request")
	case c.keySources() > 1:
		return errors.New("Config.Key, Keys, ConfiguredKeys and ByAddress are mutually exclusive: set only one")
	case c.Cost != 0 && c.CostFunc != nil:
		return errors.New("Config.Cost and Config.CostFunc are mutually exclusive")
	case c.Cost < 0:
		return errors.New("Config.Cost must be positive, or 0 for the default of 1")
	case strings.Trim(c.ClientAddressHeader, headerNameBytes) != "":
		return errors.New("Config.ClientAddressHeader must be the name of a header, such as Fly-Client-IP")
	case c.ClientAddressHeader != "" && len(c.TrustedProxies) == 0:
		return errors.New("Config.ClientAddressHeader requires TrustedProxies")
	case c.hasFallback() && c.OnFailure == FailClosed:
		return errors.New("Config.Fallback cannot be combined with FailClosed, because it allows requests that no node has decided")
	case c.hasFallback():
		_, err := c.fallbackSize()
		return err
	}
	return nil
}
