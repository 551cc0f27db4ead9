package middleware

import (
	"cmp"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/support/fallback"
)

// Guard is what the middleware of a client and that of an embedded node have in common.
// Applications use those, and need no Guard. Handlers may share one.
type Guard struct {
	Config

	// EmptyKeys passes keys with empty values to Take, which knows whether a limit needs them.
	// Otherwise they are rejected with 400.
	EmptyKeys bool

	said       atomic.Int64 // when complain last logged, in Unix nanoseconds
	saidRefund atomic.Int64
	warned     sync.Map // the set of warnings that were logged
	buckets    fallback.Buckets
	parent     *Guard // if not nil, the parent's said, saidRefund, warned and buckets are used instead
}

// With returns a Guard with another Config, which does not repeat the log messages of g or of other
// such Guards. They all share the buckets of Config.Fallback.
func (g *Guard) With(cfg Config) *Guard {
	return &Guard{Config: cfg, EmptyKeys: g.EmptyKeys, parent: cmp.Or(g.parent, g)}
}

// Take takes a request's cost from the bucket for the parameter key or, if that is empty, for the
// named keys. It sets the RateLimit fields and api.HeaderReason in the parameter answer, which is
// the response header.
//
// A block and a cost above the capacity are returned as an *api.Refusal with a Denial. A Refusal
// with status 422 (a key is missing or invalid) or 431 (the request is too large) rejects the
// request regardless of OnFailure. Any other 4xx Refusal is a mistake, which never fails open, and
// all other errors are outages.
type Take func(r *http.Request, answer http.Header, key string, keys map[string]string) (Outcome, error)

// Outcome is the result of a Take.
type Outcome struct {
	DeniedBy string           // the limit that denied the request, or ""
	Refund   func() error     // nil: there is nothing to refund
	Observe  func(status int) // counts the response if its status counts, without blocking; nil: no status does
	Needs    []string         // with an error: the attributes that the keys read, as a node last reported them
}

// Handler returns a handler that passes a request to next if take allows it. If the request's
// context ends during the take, the response is 503.
func (g *Guard) Handler(next http.Handler, take Take) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g.TrustedProxies != nil {
			r = forwarded.WithAddress(r, forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader))
		}
		switch d := g.decide(r, w.Header(), take); {
		case !d.Allowed:
			g.reject(w, r, d.Problem)
		case g.Count != nil && d.refund != nil, d.observe != nil:
			g.serveAndCount(next, w, r, d)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func (g *Guard) log() *slog.Logger { return cmp.Or(g.Logger, slog.Default()) }

type warning struct{ limit, text string }

func (g *Guard) warnOnce(text, advice string) {
	warned := &cmp.Or(g.parent, g).warned
	if _, ok := warned.Load(warning{g.Limit, text}); ok { // unlike LoadOrStore, this does not allocate
		return
	}
	if _, ok := warned.LoadOrStore(warning{g.Limit, text}, true); !ok {
		g.log().Warn(text+"; "+advice, "limit", g.Limit)
	}
}

// reject writes the response to a request that is not allowed.
func (g *Guard) reject(w http.ResponseWriter, r *http.Request, p api.Problem) {
	if p.Reason == "" || g.OnDenied == nil {
		p.Write(w)
		return
	}
	g.OnDenied(w, r, p)
}

// denied returns the response to a request that a limit has denied, given the headers that Take has
// set.
func denied(h http.Header, limit string) api.Problem {
	reason := api.ReasonRateLimited
	cause := "too many requests"
	advice := "retrying will not help"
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

// keysOf returns the request's key, or its named keys. It returns neither if the request does not
// identify its client.
func (g *Guard) keysOf(r *http.Request) (key string, keys map[string]string) {
	switch {
	case g.Keys != nil:
		keys = g.Keys(r)
		if !g.EmptyKeys && hasEmpty(keys) {
			return "", nil
		}
		if keys == nil {
			keys = map[string]string{} // let the take report which keys are missing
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
	if escaped := api.AppendKey(make([]byte, 0, keyRoom), key); string(escaped) != key {
		return string(escaped), nil
	}
	return key, nil
}

// complain logs a failed rate limit check, at most every ten seconds. fate says whether requests
// are admitted or refused as a result.
func (g *Guard) complain(err error, fate string) {
	if isDue(&cmp.Or(g.parent, g).said) {
		g.log().Error("rate limit check failed", "requests", fate, "limit", g.Limit, "err", err)
	}
}

// isDue reports whether a message may be logged, which is at most every ten seconds. The parameter
// said holds the time of the last message in Unix nanoseconds, and is updated if the result is true.
func isDue(said *atomic.Int64) bool {
	now, last := time.Now().UnixNano(), said.Load()
	return (last == 0 || now-last >= int64(10*time.Second)) && said.CompareAndSwap(last, now)
}

// addressKey returns the client's IPv4 address, or the /64 prefix of its IPv6 address.
func (g *Guard) addressKey(r *http.Request) string {
	client := forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader)
	if !client.IsValid() {
		peer, ok := forwarded.Peer(r)
		if !ok {
			return r.RemoteAddr
		}
		client = peer
	} else if g.TrustedProxies == nil && client == forwarded.Replaced(r) {
		return r.RemoteAddr // set by other middleware; a limit that is keyed by address applies its own ipv6_prefix
	}
	return string(api.AppendNet(make([]byte, 0, keyRoom), client, api.Subscriber))
}

// AddressKey returns the client's IPv4 address, or the /64 of its IPv6 address, for a Key function
// such as "the user, or else the address". A visitor can use any address of its /64, so
// r.RemoteAddr is not a safe key. AddressKey follows TrustedProxies and ClientAddressHeader, also
// those of earlier middleware. It returns "" if the request has no address.
func AddressKey(r *http.Request) string {
	client := forwarded.ClientOrPeer(r, nil, "")
	if !client.IsValid() {
		return ""
	}
	return string(api.AppendNet(make([]byte, 0, keyRoom), client, api.Subscriber))
}

// withClient returns r with the client's address, if the application's key function may pass it to
// AddressKey.
func (g *Guard) withClient(r *http.Request) *http.Request {
	if g.TrustedProxies == nil || g.Key == nil && g.Keys == nil {
		return r
	}
	return forwarded.WithAddress(r, forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader))
}

// keyRoom is the size of the stack buffers in which keys are built. It holds any address.
const keyRoom = 64
