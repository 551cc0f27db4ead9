package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/limiter"
)

// rendered holds the JSON fragments of a take's response that are constant for a limit, so that
// they are formatted only once.
type rendered struct {
	limit  string // from the field "limit" up to the value of "key"
	terms  string // the capacity, the refill rate and related fields
	window string // the suffix of terms that describes the window of a quota
}

func render(l *limiter.Limit) rendered {
	f := rendered{
		limit: `"limit":"` + l.Name + `","key":`, // a valid limit name needs no JSON escaping; see limitName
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
	if l.Steps() { // appendLimit adds the reset time of a short window, which is not constant
		f.terms += fmt.Sprintf(`,"window":"%s","resets_at":"`, l.Quota())
	}
	return f
}

// setRateLimit sets the header fields of a result.
func (s *API) setRateLimit(w http.ResponseWriter, res *decision.Result) {
	addHeaders(w, res, s.headerOptions())
}

func addHeaders(w http.ResponseWriter, res *decision.Result, opts headers.Options) {
	if direct, ok := w.(headers.Adder); ok {
		headers.Add(direct, res, opts)
	} else {
		headers.Set(w.Header(), res, opts)
	}
}

func (s *API) headerOptions() headers.Options {
	return headers.Options{Legacy: s.LegacyHeaders, UnixReset: s.UnixReset, Limiter: s.Limiter}
}

// fixedField is a constant response header, in both forms that a response may need: values for
// http.Header, and text for headers.Adder. Both are shared, and must not be modified.
type fixedField struct {
	name   string
	values []string
	text   []byte
}

func newFixedField(name, value string) *fixedField {
	return &fixedField{name, []string{value}, []byte(value)}
}

func (f *fixedField) addTo(w http.ResponseWriter) {
	if direct, ok := w.(headers.Adder); ok {
		direct.AddHeader(f.name, f.text)
	} else {
		w.Header()[f.name] = f.values
	}
}

var (
	noStoreField = newFixedField("Cache-Control", "no-store")
	jsonField    = newFixedField("Content-Type", "application/json")
)

// writeHead writes the status, the header fields of a decision and the additional field in its last
// parameter. It returns the status.
func writeHead(w http.ResponseWriter, res *decision.Result, opts headers.Options, more *fixedField) int {
	more.addTo(w)
	addHeaders(w, res, opts)
	status := http.StatusOK
	if !res.Allowed {
		status = http.StatusTooManyRequests
	}
	w.WriteHeader(status)
	return status
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// writeBody writes what encode appends to a pooled buffer, and a line break.
func writeBody(w http.ResponseWriter, encode func([]byte) []byte) {
	b := buffers.Get().(*[]byte)
	*b = append(encode((*b)[:0]), '\n')
	w.Write(*b)
	if cap(*b) <= smallBody {
		buffers.Put(b)
	}
}

// replyWith is like reply for frequent calls, which append their JSON without reflection.
func replyWith(w http.ResponseWriter, encode func([]byte) []byte) (int, error) {
	jsonField.addTo(w)
	w.WriteHeader(http.StatusOK)
	writeBody(w, encode)
	return http.StatusOK, nil
}
