package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
)

// take answers POST /v1/take/{limit}/{key}?cost=1, or of a group.
func (s *API) take(w http.ResponseWriter, c *call) (int, error) {
	if c.res.Skipped() {
		w.WriteHeader(http.StatusNoContent)
		return http.StatusNoContent, nil
	}
	var first []byte
	if c.unusedKey != "" {
		first = append(appendString([]byte(`"unused_key":`), c.unusedKey), ',')
	}
	var room [8]string
	if statuses := decision.AppendStatuses(room[:0], &c.res); len(statuses) > 0 && c.req.Middleware {
		first = appendObserve(append(make([]byte, 0, 128), first...), statuses)
	}
	return s.writeTake(w, first, &c.res), nil
}

// appendObserve appends the field observe, and a comma.
func appendObserve(b []byte, statuses []string) []byte {
	b = append(b, `"observe":[`...)
	for _, status := range statuses {
		b = append(appendString(b, status), ',')
	}
	return append(b[:len(b)-1], "],"...)
}

// refund answers POST /v1/refund/{limit}/{key}, which has the URL parameters and headers of the take that it undoes.
func (s *API) refund(w http.ResponseWriter, c *call) (int, error) {
	if c.res.Key.Again() != nil && !c.res.Skipped() {
		return s.credit(w, c)
	}
	w.WriteHeader(http.StatusNoContent)
	return http.StatusNoContent, nil
}

// writeTake answers with the body of a take. first is fields that stand before it.
func (s *API) writeTake(w http.ResponseWriter, first []byte, res *decision.Result) int {
	status := writeHead(w, res, s.headerOptions(), jsonField)
	writeBody(w, func(b []byte) []byte {
		return append(s.appendTake(append(append(b, '{'), first...), res), '}')
	})
	return status
}

// appendTake is the fields of a take, as openapi.yaml has them. They speak of the tightest limit, and of several
// they list all.
func (s *API) appendTake(b []byte, res *decision.Result) []byte {
	d := res.Tightest()
	b = append(b, `"allowed":`...)
	b = strconv.AppendBool(b, res.Allowed)
	b = append(b, ',')
	b = s.appendLimit(b, res, d)
	b = append(b, `,"retry_after_ms":`...)
	b = strconv.AppendInt(b, api.Millis(d.RetryAfter), 10)
	b = append(b, `,"backup":`...)
	b = strconv.AppendBool(b, d.Backup)
	if !res.Allowed {
		b = append(append(append(b, `,"reason":"`...), res.Reason...), '"')
	}
	b = appendOutcome(b, res)
	if d.LockedFor > 0 {
		b = append(b, `,"locked":true`...)
	}
	if len(res.Asks()) > 1 || d.Limit.WarnAt > 0 || d.Chain.Summed || d.Chain.Former != nil {
		b = s.appendMore(b, res)
	}
	return b
}

// appendOutcome appends whether a request was a repeat, and whether the log of strict limits has it.
func appendOutcome(b []byte, res *decision.Result) []byte {
	if again := res.Key.Again(); again != nil {
		b = strconv.AppendBool(append(b, `,"again":`...), *again)
	}
	if applied := decision.Applied(res); applied != nil {
		b = strconv.AppendBool(append(b, `,"applied":`...), *applied)
	}
	return b
}

// appendMore is what few answers have: warnings, what chains have spent, and the limits of a group.
func (s *API) appendMore(b []byte, res *decision.Result) []byte {
	if warnings := res.Warnings(); warnings != nil {
		b = appendWarnings(b, warnings)
	}
	asks := res.Asks()
	if b = appendSpent(b, res, asks); len(asks) == 1 {
		return b
	}
	b = append(b, `,"limits":[`...)
	for i := range asks {
		if a := &asks[i]; !a.Limit.Shadow && (a.Limit.CountWhen == nil || !a.Allowed) {
			b = s.appendLimit(append(b, '{'), res, &asks[i])
			b = append(appendSpent(b, res, asks[i:i+1]), "},"...)
		}
	}
	return append(bytes.TrimSuffix(b, []byte(",")), ']')
}

// appendLimit is what one limit says.
func (s *API) appendLimit(b []byte, res *decision.Result, a *limiter.Ask) []byte {
	f := s.rendered.Of(a.Limit)
	b = append(f.appendCost(b, a), `,"remaining":`...)
	return s.appendTerms(strconv.AppendInt(b, a.Level.Whole(), 10), f, res, a)
}

// appendCost appends the fields "limit", "key" and "cost".
func (f *rendered) appendCost(b []byte, a *limiter.Ask) []byte {
	b = appendString(append(b, f.limit...), a.Limit.Shown(a.Key))
	return strconv.AppendInt(append(b, `,"cost":`...), a.Cost, 10)
}

// appendTerms appends the capacity, the refill rate and the window.
func (s *API) appendTerms(b []byte, f *rendered, res *decision.Result, a *limiter.Ask) []byte {
	if a.Chain.Summed {
		return s.appendChainTerms(b, res.Terms(a))
	}
	if b = append(b, f.terms...); a.Limit.Steps() {
		b = append(a.Limit.End().UTC().AppendFormat(b, time.RFC3339), '"')
	}
	return b
}

func appendString(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s)
			return append(b, quoted...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// appendWarnings appends the fields warning and warned_at.
func appendWarnings(b []byte, all []decision.Warning) []byte {
	for i, w := range all {
		b = append(b, [...]string{`,"warning":["`, `","`}[min(i, 1)]...)
		b = append(b, w.Limit...)
	}
	b = append(b, `"]`...)
	for i, w := range all {
		b = append(b, [...]string{`,"warned_at":{"`, `,"`}[min(i, 1)]...)
		b = append(append(b, w.Limit...), `":`...)
		b = strconv.AppendFloat(b, float64(w.Percent)/100, 'f', -1, 64)
	}
	return append(b, '}')
}
