// Package headers encodes a decision as response header fields, for HTTP, Envoy and the embedded
// middleware. Package api has the names, and the formats of RateLimit-Policy and RateLimit.
package headers

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Options selects the optional fields.
type Options struct {
	Legacy     bool // X-RateLimit-Limit, -Remaining and -Reset
	Blocked    bool // X-RateLimit-Blocked; for proxies, which respond to every denial with 429
	OnlyDenied bool // no fields for an allowed request

	UnixReset bool // X-RateLimit-Reset is a Unix time, by the clock of Limiter
	Limiter   *limiter.Limiter
}

// Field is a header field.
type Field struct{ Name, Value string }

// MaxFields is the maximum number of header fields for one result.
const MaxFields = 8

// Set sets the header fields for a result in h.
func Set(h http.Header, res *decision.Result, opts Options) {
	var room [MaxFields]Field
	fields := Append(room[:0], res, opts)
	values := make([]string, len(fields))
	for i, f := range fields {
		values[i] = f.Value
		h[f.Name] = values[i : i+1 : i+1]
	}
}

// Append appends the header fields for a result to fields.
func Append(fields []Field, res *decision.Result, opts Options) []Field {
	l := encode(res, opts)
	defer lists.Put(l)
	text, start := string(l.text), 0
	for _, f := range l.fields {
		fields, start = append(fields, Field{f.name, text[start:f.end]}), f.end
	}
	return fields
}

// Adder is a response that accepts header fields without an http.Header, as responses on the fast
// path do. AddHeader must copy the value.
type Adder interface {
	AddHeader(name string, value []byte)
}

// Add adds the fields of a result to a response. For an ordinary result it allocates nothing.
func Add(to Adder, res *decision.Result, opts Options) {
	l, start := encode(res, opts), 0
	for _, f := range l.fields {
		to.AddHeader(f.name, l.text[start:f.end])
		start = f.end
	}
	lists.Put(l)
}

// list holds the encoded header fields of one result. Lists are pooled.
type list struct {
	text   []byte // all values
	fields []listed
}

type listed struct {
	name string
	end  int // offset in list.text at which the value ends
}

var lists = sync.Pool{New: func() any { return new(list) }}

// end completes a field. text must be l.text with the field's value appended.
func (l *list) end(name string, text []byte) {
	l.text, l.fields = text, append(l.fields, listed{name, len(text)})
}

func (l *list) add(name, value string) { l.end(name, append(l.text, value...)) }

// encode returns the header fields for a result: the policies of all limits, and the state of the
// tightest limit. The caller must return the list to its pool with lists.Put.
func encode(res *decision.Result, opts Options) *list {
	l := lists.Get().(*list)
	l.text, l.fields = l.text[:0], l.fields[:0]
	if opts.OnlyDenied && res.Allowed {
		return l
	}
	if t := limiter.Tightest(res.Asks()); t != nil && isShown(t) {
		l.end(api.HeaderPolicy, appendPolicies(l.text, res, t))
		l.end(api.HeaderRateLimit, api.AppendRateLimit(l.text, t.Limit.Name, t.Level.Whole(), t.ResetAfter))
		if !res.Allowed && !t.Never() {
			l.add(api.HeaderRetryAfter, api.RetryAfter(t.ResetAfter, t.RetryAfter))
		}
		if opts.Legacy {
			l.addLegacy(res, t, opts)
		}
	} else if t != nil && !res.Allowed && isHeldUp(t) {
		l.add(api.HeaderRetryAfter, api.RetryAfter(t.ResetAfter, t.RetryAfter))
	}
	if warnings := res.Warnings(); warnings != nil {
		names := make([]string, len(warnings))
		for i, w := range warnings {
			names[i] = w.Limit
		}
		l.add(api.HeaderWarning, strings.Join(names, ", "))
		l.add(api.HeaderWarnedAt, WarnedAt(warnings))
	}
	if res.Reason != "" {
		l.add(api.HeaderReason, string(res.Reason))
	}
	if res.Reason == api.ReasonBlocked && opts.Blocked {
		l.add(api.HeaderBlocked, "true") // never the operator's note, because proxies pass it on to the visitor
	}
	return l
}

// addLegacy adds X-RateLimit-Limit, -Remaining and -Reset.
func (l *list) addLegacy(res *decision.Result, tightest *limiter.Ask, opts Options) {
	for _, f := range api.LegacyFields(res.Terms(tightest).Capacity.Whole(), tightest.Level.Whole(), tightest.FullAfter()) {
		if opts.UnixReset && f[0] == api.HeaderLegacyReset {
			l.end(f[0], strconv.AppendInt(l.text, resetTime(tightest, opts.Limiter.Now()), 10))
		} else {
			l.add(f[0], f[1])
		}
	}
}

// resetTime returns the first second, in Unix time, at which a bucket is full again.
func resetTime(a *limiter.Ask, now time.Time) int64 {
	full := now.Add(a.FullAfter())
	if a.Limit.Quota().Window != crdt.NoWindow && a.ResetAfter > a.LockedFor {
		// A window ends on a whole second. Rounding up would miss it, because the wait was computed
		// a moment before now.
		return full.Round(time.Second).Unix()
	}
	return full.Add(time.Second - 1).Unix()
}

// isHeldUp reports whether an unlimited quota has no room for the key, or an earlier one in its
// chain cannot be spent for now.
func isHeldUp(a *limiter.Ask) bool { return (a.Chain.Unlimited || a.Undecided) && !a.Never() }

// isShown reports whether a limit appears in response headers. Shadow and unlimited limits have no
// capacity to report, and are hidden. So is a ban, until it denies.
func isShown(a *limiter.Ask) bool {
	isQuietBan := a.Limit.CountWhen != nil && a.Allowed
	return !a.Limit.Shadow && !a.Limit.Unlimited && !a.Chain.Unlimited && !isQuietBan
}

// WarnedAt returns the value of X-RateLimit-Warned-At.
func WarnedAt(warnings []decision.Warning) string {
	items := make([]string, len(warnings))
	for i, w := range warnings {
		items[i] = w.Limit + "=" + strconv.Itoa(w.Percent) + "%"
	}
	return strings.Join(items, ", ")
}

// policy caches each limit's member of the RateLimit-Policy header.
var policy = limit.NewDerived(func(l *limiter.Limit) string {
	b := api.AppendPolicy(nil, l.Name, l.Effective().Whole(), l.Period())
	if l.InFlight {
		b = append(b, `;qu="concurrent-requests"`...)
	}
	return string(b)
})

// appendPolicies appends the value of RateLimit-Policy. For a batch, it lists at most
// crdt.MaxGroupSize limits, and each only once. If customers in the batch have different plans for
// the tightest limit, the policy of the tightest ask is shown.
func appendPolicies(b []byte, res *decision.Result, tightest *limiter.Ask) []byte {
	asks, seen := res.Asks(), make([]string, 0, 8)
	for i := range asks {
		a, name := &asks[i], asks[i].Limit.Name
		if !isShown(a) || len(seen) == crdt.MaxGroupSize || slices.Contains(seen, name) {
			continue
		}
		if name == tightest.Limit.Name {
			a = tightest
		}
		if len(seen) > 0 {
			b = append(b, ", "...)
		}
		seen = append(seen, name)
		if a.Chain.Summed {
			t := res.Terms(a)
			b = api.AppendPolicy(b, name, t.Capacity.Whole(), t.Window.Period())
		} else {
			b = append(b, *policy.Of(a.Limit)...)
		}
	}
	return b
}
