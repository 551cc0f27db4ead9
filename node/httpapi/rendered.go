package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/headers"
	"github.com/openclaw/edge/node/internal/view"
	"github.com/openclaw/edge/node/limiter"
)

// rendered is what never changes about a limit in force in its answers.
type rendered struct {
	limit  string // of a take's body: from "limit" up to the key
	terms  string // of a take's body: capacity and refill rate
	window string // the end of terms, for a quota
}

func render(l *limiter.Limit) rendered {
	f := rendered{
		limit: `"limit":"` + l.Name + `","key":`, // no quote needs escaping: see limitName
		terms: fmt.Sprintf(`,"capacity":%s,"refill_rate":%s`,
			strconv.FormatFloat(l.Base().Tokens(), 'f', -1, 64), strconv.FormatFloat(l.RefillRate().PerSecond(), 'f', -1, 64)),
	}
	if l.ToppedUp() > 0 {
		f.terms += `,"topped_up":` + strconv.FormatFloat(l.ToppedUp().Tokens(), 'f', -1, 64)
	}
	if l.Unlimited {
		f.terms += `,"unlimited":true`
	}
	if l.Window != crdt.NoWindow {
		f.window = fmt.Sprintf(`,"window":"%s","resets_at":"%s"`, l.Interval(), l.End().UTC().Format(time.RFC3339))
		f.terms += f.window
	}
	if l.Sliding > 0 {
		f.terms += fmt.Sprintf(`,"window":"%s","sliding":true`, view.Quota(l).Window)
	}
	if l.Steps() { // appendLimit adds the time, which changes while the limit stays
		f.terms += fmt.Sprintf(`,"window":"%s","resets_at":"`, l.Quota())
	}
	return f
}

// setRateLimit sets the header fields of a result.
func (s *API) setRateLimit(h http.Header, res *decision.Result) {
	headers.Set(h, res, headers.Options{Legacy: s.LegacyHeaders})
}

// fixedField is a header field that never changes, in the two forms that responses take. Neither is ever written to.
type fixedField struct {
	name   string
	values []string
	text   []byte
}

func newFixedField(name, value string) *fixedField {
	return &fixedField{name, []string{value}, []byte(value)}
}

var (
	noStoreField = newFixedField("Cache-Control", "no-store")
	jsonField    = newFixedField("Content-Type", "application/json")
)

// writeHead writes the status and the header fields of a decision, with one more field, and returns the status.
func writeHead(w http.ResponseWriter, res *decision.Result, opts headers.Options, more *fixedField) int {
	if direct, ok := w.(headers.Adder); ok {
		direct.AddHeader(more.name, more.text)
		headers.Add(direct, res, opts)
	} else {
		w.Header()[more.name] = more.values
		headers.Set(w.Header(), res, opts)
	}
	status := http.StatusOK
	if !res.Allowed {
		status = http.StatusTooManyRequests
	}
	w.WriteHeader(status)
	return status
}
