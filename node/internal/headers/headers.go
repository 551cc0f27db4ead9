// Package headers encodes a decision as response header fields, for HTTP, Envoy and the embedded middleware. Package api has the names, and
// the formats of RateLimit-Policy and RateLimit.
package headers

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// Options selects the optional fields.
type Options struct {
	Legacy    bool // X-RateLimit-Limit, -Remaining and -Reset
	BlockNote bool // X-RateLimit-Blocked, for proxies: they answer every denial with 429
}

// Field is a header field. Value has one element, which may be shared and must not be changed.
type Field struct {
	Name  string
	Value []string
}

// MaxFields is the most that Append appends.
const MaxFields = 8

// Set sets the fields of a result.
func Set(h http.Header, res *decision.Result, opts Options) {
	var room [MaxFields]Field
	for _, f := range Append(room[:0], res, opts) {
		h[f.Name] = f.Value
	}
}

// Append appends the fields of a result: the policies of all limits, and the state of the tightest.
func Append(fields []Field, res *decision.Result, opts Options) []Field {
	if t := limiter.Tightest(res.Asks()); t != nil && isShown(t.Limit) {
		var room [96]byte
		fields = append(fields, Field{api.HeaderPolicy, policies(res.Asks())},
			field(api.HeaderRateLimit, string(api.AppendRateLimit(room[:0], t.Limit.Name, t.Level.Whole(), t.ResetAfter))))
		if !res.Allowed && !t.Never() {
			fields = append(fields, field(api.HeaderRetryAfter, api.RetryAfter(t.ResetAfter, t.RetryAfter)))
		}
		if opts.Legacy {
			for _, f := range api.LegacyFields(t.Limit.Effective().Whole(), t.Level.Whole(), t.FullAfter()) {
				fields = append(fields, field(f[0], f[1]))
			}
		}
	}
	if warnings := res.Warnings(); warnings != nil {
		names := make([]string, len(warnings))
		for i, w := range warnings {
			names[i] = w.Limit
		}
		fields = append(fields, field(api.HeaderWarning, strings.Join(names, ", ")), field(api.HeaderWarnedAt, WarnedAt(warnings)))
	}
	if res.Reason != "" {
		fields = append(fields, Field{api.HeaderReason, reasons[res.Reason]})
	}
	if res.Reason == api.ReasonBlocked && opts.BlockNote {
		fields = append(fields, field(api.HeaderBlocked, res.BlockNote))
	}
	return fields
}

// isShown tells whether clients are told about a limit. One that denies nothing is hidden.
func isShown(l *limiter.Limit) bool { return !l.Shadow && !l.Unlimited }

func field(name, value string) Field { return Field{name, []string{value}} }

var reasons = map[api.Reason][]string{
	api.ReasonRateLimited:     {string(api.ReasonRateLimited)},
	api.ReasonUndecided:       {string(api.ReasonUndecided)},
	api.ReasonBlocked:         {string(api.ReasonBlocked)},
	api.ReasonExceedsCapacity: {string(api.ReasonExceedsCapacity)},
}

// WarnedAt returns the value of X-RateLimit-Warned-At.
func WarnedAt(warnings []decision.Warning) string {
	items := make([]string, len(warnings))
	for i, w := range warnings {
		items[i] = w.Limit + "=" + strconv.Itoa(w.Percent) + "%"
	}
	return strings.Join(items, ", ")
}

// policy is a limit's member of RateLimit-Policy. It is rendered once.
var policy = limit.NewDerived(func(l *limiter.Limit) []string {
	b := api.AppendPolicy(nil, l.Name, l.Effective().Whole(), l.Period())
	if l.InFlight {
		b = append(b, `;qu="concurrent-requests"`...)
	}
	return []string{string(b)}
})

// policies returns RateLimit-Policy. For a batch, it names no more limits than a group can have.
func policies(asks []limiter.Ask) []string {
	if len(asks) == 1 {
		return *policy.Of(asks[0].Limit)
	}
	all := make([]string, 0, 8)
	for i := range asks {
		if l := asks[i].Limit; isShown(l) && len(all) < crdt.MaxGroupSize {
			if p := (*policy.Of(l))[0]; !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
	}
	return []string{strings.Join(all, ", ")}
}
