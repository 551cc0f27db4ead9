package middleware

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"strings"
	"sync"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// Decision says whether an HTTP request may be served.
type Decision struct {
	Allowed bool
	Headers map[string]string // the rate limit headers of the response, by their names in lower case
	Problem api.Problem       // the response to a request that is not allowed
	Err     error             // why no node decided, as in an outage

	guard   *Guard
	request *http.Request
	header  http.Header      // the same fields as Headers, with the spelling used in responses
	refund  func()           // nil: there is nothing to refund
	observe func(status int) // nil: no status counts
}

// Apply adds the rate limit headers to a response, and returns Allowed. If that is false, it has
// written the whole response.
func (d *Decision) Apply(w http.ResponseWriter) bool {
	if d.header != nil {
		earlier := earlierFields(w.Header())
		maps.Copy(w.Header(), d.header)
		mergeFields(w.Header(), earlier)
	}
	if !d.Allowed {
		d.guard.reject(w, d.request, d.Problem)
	}
	return d.Allowed
}

// Refund gives back what the request has taken, if anything. Only the first call has an effect, and
// a failure is logged. With a remote node, it needs the API token.
func (d *Decision) Refund() {
	if d.refund != nil {
		d.refund()
	}
}

// Observe counts the response in the limits whose count_when has its status, and does nothing if
// there are none. Call it with the final status, also for an error that your framework turns into a
// response later. Only the first call has an effect. It does not wait for a remote node, where it
// needs the API token, and a failure is logged.
func (d *Decision) Observe(status int) {
	if d.observe != nil {
		d.observe(status)
	}
}

// Decide decides one request, and leaves the response to the caller. Applications should call the
// DecideRequest method of a client or a node instead.
func (g *Guard) Decide(r *http.Request, take Take) *Decision {
	if err := g.Check(); err != nil {
		return new(g.invalid(err))
	}
	if g.Count != nil {
		g.warnOnce("DecideRequest does not see the response, so it ignores Count", "call Refund instead")
	}
	r, header := withCanonicalHeader(r), http.Header{}
	d := g.decide(g.withClient(r), header, take)
	d.guard = g
	d.request = r
	d.header = header
	d.Headers = map[string]string{}
	for name, values := range header {
		d.Headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	return &d
}

// Admit is like Decide, but adds the rate limit headers to the response's header.
func (g *Guard) Admit(r *http.Request, header http.Header, take Take) Decision {
	if err := g.Check(); err != nil {
		return g.invalid(err)
	}
	d := g.decide(g.withClient(r), header, take)
	d.guard, d.request = g, r
	return d
}

// withCanonicalHeader returns r, or a copy of it with canonical header names. A request that
// net/http has not parsed, such as one built from gRPC metadata, may have other spellings.
func withCanonicalHeader(r *http.Request) *http.Request {
	canonical := true
	for name := range r.Header {
		canonical = canonical && name == http.CanonicalHeaderKey(name)
	}
	if canonical {
		return r
	}
	copied := *r
	copied.Header = http.Header{}
	for name, values := range r.Header {
		for _, value := range values {
			copied.Header.Add(name, value)
		}
	}
	return &copied
}

// decide is the implementation shared by the middleware and Decide. It adds the rate limit headers
// to header.
func (g *Guard) decide(r *http.Request, header http.Header, take Take) Decision {
	if g.Skip != nil && g.Skip(r) {
		return Decision{Allowed: true}
	}
	if forwarded.LacksHeader(r, g.TrustedProxies, g.ClientAddressHeader) {
		g.warnOnce("a forwarded request does not have exactly one address in "+g.ClientAddressHeader+", so X-Forwarded-For is used",
			"check ClientAddressHeader")
	}
	preflight := g.SkipPreflight && forwarded.IsPreflight(r)
	key, keys := g.keysOf(r)
	if key == "" && keys == nil && !preflight {
		return Decision{Problem: unidentified}
	}
	earlier := earlierFields(header)
	taken, err := take(r, header, key, keys)
	mergeFields(header, earlier)
	d := Decision{Allowed: true, refund: g.refundOnce(taken.Refund), observe: observeOnce(taken.Observe)}
	switch ended := r.Context().Err(); {
	case ended != nil: // the client may still be connected, and must not get an empty 200
		d.Refund()
		d = Decision{Problem: unavailable, Err: ended}
	case err != nil && g.fallsBack(err):
		d = g.decideLocally(header, g.fallbackKey(r, key, keys, taken.Needs), err)
	case err != nil:
		d = g.decisionFor(err, keys)
	case taken.DeniedBy != "":
		d = Decision{Problem: denied(header, taken.DeniedBy)}
	}
	if d.Problem.Reason != "" {
		header[api.HeaderReason] = []string{string(d.Problem.Reason)}
	} else if d.Problem.Status == http.StatusServiceUnavailable {
		header.Set("Retry-After", "1")
	}
	return d
}

var unavailable = api.Problem{Status: http.StatusServiceUnavailable, Detail: "the rate limiter is unavailable; try again in a second"}

// decisionFor returns the outcome of a take that has returned an error.
func (g *Guard) decisionFor(err error, keys map[string]string) Decision {
	var denial api.Reason
	status := 0
	if refusal, ok := errors.AsType[*api.Refusal](err); ok {
		denial, status = refusal.Reason, refusal.Status
	}
	switch {
	case errors.Is(err, errNegativeCost):
		return g.invalid(err)
	case denial == api.ReasonBlocked: // the block's note is for operators, and is not sent to the client
		return Decision{Problem: api.Problem{Status: http.StatusForbidden, Reason: denial, Detail: "your requests are blocked"}}
	case denial != "":
		return Decision{Problem: api.Problem{Status: http.StatusTooManyRequests, Reason: denial, Violated: []string{g.Limit},
			Detail: "the request costs more than your limit allows; retrying will not help"}}
	case status == http.StatusUnprocessableEntity, status == http.StatusBadRequest && hasEmpty(keys):
		g.log().Debug("rejected a request without a valid rate limit key", "limit", g.Limit, "err", err)
		return Decision{Problem: unidentified}
	case status == http.StatusRequestHeaderFieldsTooLarge:
		return Decision{Problem: api.Problem{Status: status, Detail: "the request's URL or headers are too large"}}
	case g.OnFailure != FailClosed && status/100 == 4:
		return g.invalid(err)
	case g.OnFailure != FailClosed:
		g.complain(err, "admitted without a limit")
		return Decision{Allowed: true, Err: err}
	}
	g.complain(err, "refused")
	return Decision{Problem: unavailable, Err: err}
}

// invalid returns the outcome of a mistake in the application's options. It never fails open.
func (g *Guard) invalid(err error) Decision {
	g.complain(err, "refused")
	return Decision{Problem: api.Problem{Status: http.StatusInternalServerError, Detail: "the rate limit is misconfigured"}, Err: err, guard: g}
}

func observeOnce(observe func(status int)) func(status int) {
	if observe == nil {
		return nil
	}
	var once sync.Once
	return func(status int) { once.Do(func() { observe(status) }) }
}

func (g *Guard) refundOnce(refund func() error) func() {
	if refund == nil {
		return nil
	}
	return sync.OnceFunc(func() {
		if err := refund(); err != nil && isDue(&cmp.Or(g.parent, g).saidRefund) {
			g.log().Error("could not refund a request that does not count", "limit", g.Limit, "err", err)
		}
	})
}
