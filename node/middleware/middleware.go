// Package middleware puts a limit before an http.Handler. Who takes the tokens does not matter: node/client asks a node for
// them, and a node that runs in the server's own process takes them itself (node.Node.Middleware).
//
//	request ─▶ Guard ─▶ key ─▶ Take
//	             ├─ allowed:      next handler, RateLimit fields set
//	             ├─ refused:      429 problem+json; Retry-After unless the cost exceeds the capacity
//	             ├─ blocked:      403
//	             ├─ no valid key: 400
//	             └─ no decision:  as OnFailure says: next handler, or 503
package middleware

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Fallback is what becomes of a request that nobody has decided on.
type Fallback int

// There is no default: both have to be meant.
const (
	FailOpen   Fallback = iota + 1 // admit it, without a limit
	FailClosed                     // refuse it with 503
)

// Config says which requests are limited, and by what. Limit and OnFailure are required.
//
// Without Key and Keys, the key is the peer's address (of IPv6, its /64). But if the limits have conditions, several key names, or a key with
// query, cookie or lowercase, each key is read from the request as its limit's config says.
type Config struct {
	Limit     string                                  // that requests are counted against, or a group of limits
	Key       func(r *http.Request) string            // who is limited; "" is rejected with 400
	Keys      func(r *http.Request) map[string]string // instead of Key, by name, such as org and user; a key may be "" if its limits are skipped
	Cost      int64                                   // tokens for each request; 0: 1
	OnFailure Fallback                                // when there is no decision, as with a limit that does not exist
	Logger    *slog.Logger                            // nil: slog.Default(). Says when there is none, every ten seconds at most

	// Amounts returns what a request uses of the amounts that limits count, such as tokens. A limit whose amount is missing takes nothing, and
	// denies the request only if it has nothing left. Outside a group, Cost stands for a missing amount.
	Amounts func(r *http.Request) map[string]int64

	// Size returns the capacity and the refill rate, such as "600/m", for limits with sized_by: caller. nil, or 0 and "": the configured maximum.
	Size func(r *http.Request) (capacity int64, refillRate string)
}

// Params returns the amounts and the size for a request, as the parameters of a take. It returns nil if there are none.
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

// Check tells what is wrong.
func (c *Config) Check() error {
	switch {
	case c.Limit == "":
		return errors.New("Config.Limit is not set: specify a limit or group")
	case c.OnFailure != FailOpen && c.OnFailure != FailClosed:
		return errors.New("Config.OnFailure is not set: choose FailOpen or FailClosed")
	case c.Key != nil && c.Keys != nil:
		return errors.New("Config.Key and Config.Keys are mutually exclusive")
	case c.Cost < 0:
		return errors.New("Config.Cost must be positive, or 0 for the default of 1")
	}
	return nil
}

// Guard limits requests. Handlers may share one.
type Guard struct {
	Config

	// EmptyKeys passes keys with empty values to Take, which knows whether a limit needs them. Otherwise they are rejected with 400.
	EmptyKeys bool

	said atomic.Int64 // when the last complaint was logged, Unix nanoseconds
}

// Take takes what a request costs from the bucket of key, or if that is "", of keys. It sets the RateLimit fields and api.HeaderReason of the answer.
// refusedBy is the limit that is in the way; "": none is. A block and a cost above the capacity are an *api.Refusal with a Denial.
// A Refusal with the status 422 (a key is missing or invalid) or 431 (the request is too large) rejects the request, whatever OnFailure says.
type Take func(r *http.Request, answer http.Header, key string, keys map[string]string) (refusedBy string, err error)

// Handler lets a request pass to next if take allows it. One that its client has given up meanwhile is not passed on.
func (g *Guard) Handler(next http.Handler, take Take) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key, keys := g.keysOf(r)
		if key == "" && keys == nil {
			unidentified.Write(w)
			return
		}
		refusedBy, err := take(r, w.Header(), key, keys)
		var denial api.Reason
		status := 0
		if refusal := (*api.Refusal)(nil); err != nil && errors.As(err, &refusal) {
			denial, status = refusal.Denial(), refusal.Status
		}
		switch {
		case r.Context().Err() != nil: // nobody is there to read an answer
		case denial == api.ReasonBlocked:
			api.Problem{Status: http.StatusForbidden, Reason: denial, Detail: "your requests are blocked"}.Write(w) // the note is for the operators
		case denial != "":
			api.Problem{Status: http.StatusTooManyRequests, Reason: denial, Violated: []string{g.Limit}, Detail: "the request costs more than your limit allows; retrying will not help"}.Write(w)
		case status == http.StatusUnprocessableEntity, status == http.StatusBadRequest && hasEmpty(keys):
			cmp.Or(g.Logger, slog.Default()).Debug("rejected a request without a valid rate limit key", "limit", g.Limit, "err", err)
			unidentified.Write(w)
		case status == http.StatusRequestHeaderFieldsTooLarge:
			api.Problem{Status: status, Detail: "the request's URL or headers are too large"}.Write(w)
		case err != nil:
			g.complain(err)
			if g.OnFailure == FailOpen {
				next.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Retry-After", "1")
			api.Problem{Status: http.StatusServiceUnavailable, Detail: "the rate limiter is unavailable; try again in a second"}.Write(w)
		case refusedBy == "":
			next.ServeHTTP(w, r)
		default:
			denied(w.Header(), refusedBy).Write(w)
		}
	})
}

// denied returns the response to a request that a limit has denied, given the headers that Take has set.
func denied(h http.Header, limit string) api.Problem {
	reason, cause, advice := api.ReasonRateLimited, "too many requests", "retrying will not help"
	//lint:ignore SA1008 the header is sent with this spelling
	if slices.Contains(h[api.HeaderReason], string(api.ReasonUndecided)) { //nolint:staticcheck // as above
		reason, cause = api.ReasonUndecided, "the rate limit could not be checked"
	}
	if wait := h.Get("Retry-After"); wait != "" {
		advice = "try again in " + wait + " s"
	}
	return api.Problem{Status: http.StatusTooManyRequests, Reason: reason, Violated: []string{limit}, Detail: cause + "; " + advice}
}

var unidentified = api.Problem{Status: http.StatusBadRequest, Detail: "the request does not identify its client, which is required for rate limiting"}

func hasEmpty(keys map[string]string) bool {
	for _, value := range keys {
		if value == "" {
			return true
		}
	}
	return false
}

// keysOf is whose request it is; nothing: it does not say.
func (g *Guard) keysOf(r *http.Request) (key string, keys map[string]string) {
	switch {
	case g.Keys != nil:
		keys = g.Keys(r)
		if !g.EmptyKeys && hasEmpty(keys) {
			return "", nil
		}
		if keys == nil {
			keys = map[string]string{} // the limit says what it misses
		}
		return "", keys
	case g.Key != nil:
		key = g.Key(r)
	default:
		key = peer(r)
	}
	if key == "" {
		return "", nil
	}
	return string(api.AppendKey(nil, key)), nil
}

// complain says that requests are not limited, or not served, for want of a decision.
func (g *Guard) complain(err error) {
	now, last := time.Now().UnixNano(), g.said.Load()
	if last != 0 && now-last < int64(10*time.Second) || !g.said.CompareAndSwap(last, now) {
		return
	}
	fate := "refused"
	if g.OnFailure == FailOpen {
		fate = "admitted without a limit"
	}
	cmp.Or(g.Logger, slog.Default()).Error("rate limit check failed", "requests", fate, "limit", g.Limit, "err", err)
}

// peer is the address that opened the connection: behind a proxy, the proxy. A client that has one
// address of IPv6 has the /64 around it.
func peer(r *http.Request) string {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return string(api.AppendNet(nil, at.Addr().Unmap().WithZone(""), api.Subscriber))
}
