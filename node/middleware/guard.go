package middleware

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/forwarded"
)

// Guard limits requests. Handlers may share one.
type Guard struct {
	Config

	// EmptyKeys passes keys with empty values to Take, which knows whether a limit needs them. Otherwise they are rejected with 400.
	EmptyKeys bool

	said       atomic.Int64 // when the last complaint was logged, Unix nanoseconds
	saidRefund atomic.Int64
	saidKey    atomic.Bool
	saidProxy  atomic.Bool
}

// Take takes what a request costs from the bucket of key, or if that is "", of keys. It sets the RateLimit fields and api.HeaderReason of the answer.
// refusedBy is the limit that is in the way; "": none is. A block and a cost above the capacity are an *api.Refusal with a Denial.
// A Refusal with the status 422 (a key is missing or invalid) or 431 (the request is too large) rejects the request, whatever OnFailure says.
type Take func(r *http.Request, answer http.Header, key string, keys map[string]string) (refusedBy string, err error)

// RefundableTake is Take that also returns how to give the tokens back. refund may be nil if Config.Count is, or if nothing was taken.
type RefundableTake func(r *http.Request, answer http.Header, key string, keys map[string]string) (refusedBy string, refund func() error, err error)

// Handler lets a request pass to next if take allows it. One that its client has given up meanwhile is not passed on. All responses count.
func (g *Guard) Handler(next http.Handler, take Take) http.Handler {
	return g.RefundingHandler(next, func(r *http.Request, answer http.Header, key string, keys map[string]string) (string, func() error, error) {
		refusedBy, err := take(r, answer, key, keys)
		return refusedBy, nil, err
	})
}

// RefundingHandler is Handler with support for Config.Count.
func (g *Guard) RefundingHandler(next http.Handler, take RefundableTake) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.TrustedProxies != nil {
			r = forwarded.WithClient(r, g.TrustedProxies)
		}
		if g.Skip != nil && g.Skip(r) {
			next.ServeHTTP(w, r)
			return
		}
		key, keys := g.keysOf(r)
		if key == "" && keys == nil {
			unidentified.Write(w)
			return
		}
		earlier := earlierFields(w.Header())
		refusedBy, refund, err := take(r, w.Header(), key, keys)
		mergeFields(w.Header(), earlier)
		var denial api.Reason
		status := 0
		if refusal := (*api.Refusal)(nil); err != nil && errors.As(err, &refusal) {
			denial, status = refusal.Denial(), refusal.Status
		}
		switch {
		case r.Context().Err() != nil: // nobody is there to read an answer
		case denial == api.ReasonBlocked:
			g.deny(w, r, api.Problem{Status: http.StatusForbidden, Reason: denial, Detail: "your requests are blocked"}) // the note is for the operators
		case denial != "":
			g.deny(w, r, api.Problem{Status: http.StatusTooManyRequests, Reason: denial, Violated: []string{g.Limit}, Detail: "the request costs more than your limit allows; retrying will not help"})
		case status == http.StatusUnprocessableEntity, status == http.StatusBadRequest && hasEmpty(keys):
			g.log().Debug("rejected a request without a valid rate limit key", "limit", g.Limit, "err", err)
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
		case refusedBy != "":
			g.deny(w, r, denied(w.Header(), refusedBy))
		case g.Count != nil && refund != nil:
			g.serveAndRefund(next, w, r, refund)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func (g *Guard) log() *slog.Logger { return cmp.Or(g.Logger, slog.Default()) }

func (g *Guard) deny(w http.ResponseWriter, r *http.Request, p api.Problem) {
	if g.OnDenied == nil {
		p.Write(w)
		return
	}
	w.Header()[api.HeaderReason] = []string{string(p.Reason)}
	g.OnDenied(w, r, p)
}

// NoteAddressKey is called by a Take that has limited a request by the default key. It warns once of each sign that this is not what the
// application wants. unusedKey is api.Take.UnusedKey.
func (g *Guard) NoteAddressKey(r *http.Request, unusedKey string) {
	if unusedKey != "" && !g.saidKey.Swap(true) {
		g.log().Warn(unusedKey+"; set ConfiguredKeys to use the config's key, or Key to choose one", "limit", g.Limit)
	}
	if g.TrustedProxies == nil && !g.saidProxy.Load() && forwarded.FromProxy(r) && !forwarded.Client(r, nil).IsValid() && !g.saidProxy.Swap(true) {
		g.log().Warn("requests have X-Forwarded-For, but no proxy is trusted, so all clients of a proxy share one bucket; set TrustedProxies", "limit", g.Limit)
	}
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
		key = g.addressKey(r)
	}
	if key == "" {
		return "", nil
	}
	return string(api.AppendKey(nil, key)), nil
}

// complain says that requests are not limited, or not served, for want of a decision.
func (g *Guard) complain(err error) {
	if !isDue(&g.said) {
		return
	}
	fate := "refused"
	if g.OnFailure == FailOpen {
		fate = "admitted without a limit"
	}
	g.log().Error("rate limit check failed", "requests", fate, "limit", g.Limit, "err", err)
}

// isDue reports whether a message may be logged, which is at most every ten seconds. said is when it last was.
func isDue(said *atomic.Int64) bool {
	now, last := time.Now().UnixNano(), said.Load()
	return (last == 0 || now-last >= int64(10*time.Second)) && said.CompareAndSwap(last, now)
}

// addressKey returns the default key: the client's address, or the /64 around one of IPv6.
func (g *Guard) addressKey(r *http.Request) string {
	client := forwarded.Client(r, g.TrustedProxies)
	if replaced, _ := api.ParseAddr(r.RemoteAddr); g.TrustedProxies == nil && client.IsValid() && client == replaced && !hasPort(r.RemoteAddr) {
		return r.RemoteAddr // other middleware has set it; a limit that is keyed by address applies its own ipv6_prefix
	}
	if ok := client.IsValid(); !ok {
		if client, ok = forwarded.Peer(r); !ok {
			return r.RemoteAddr
		}
	}
	return string(api.AppendNet(nil, client, api.Subscriber))
}

func hasPort(address string) bool {
	_, err := netip.ParseAddrPort(address)
	return err == nil
}
