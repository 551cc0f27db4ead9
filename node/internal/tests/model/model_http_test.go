package model_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

func newRequest(method, path, body string) *http.Request {
	r, err := http.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	r.RemoteAddr = "127.0.0.1:50000"
	return r
}

func (w *world) serve(r *http.Request) *httptest.ResponseRecorder {
	rec := httptest.NewRecorder()
	w.node().Server().ServeHTTP(rec, r)
	return rec
}

// send records a request in the history, and sends it with the operator's token.
func (w *world) send(method, path, body string) *httptest.ResponseRecorder {
	w.logf("%s", strings.TrimSpace(method+" "+path+" "+body))
	return w.serveAsOperator(newRequest(method, path, body))
}

func (w *world) serveAsOperator(r *http.Request) *httptest.ResponseRecorder {
	r.Header.Set("Authorization", w.node().bearer)
	if w.node() == w.cluster.isolated && r.Method != "GET" && accountPaths.MatchString(r.URL.Path) {
		r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&confirm=none", "&")
	}
	return w.serve(r)
}

// accountPaths matches the writes that need a majority by default.
var accountPaths = regexp.MustCompile("^/(-/plans|-/erase|v1/topup)/")

func (w *world) expectStatus(rec *httptest.ResponseRecorder, status int) {
	if rec.Code != status {
		w.failf("status %d, want %d: %s", rec.Code, status, rec.Body)
	}
}

func (w *world) decodeOK(rec *httptest.ResponseRecorder, body any) {
	w.expectStatus(rec, http.StatusOK)
	w.check(json.Unmarshal(rec.Body.Bytes(), body))
}

func (c call) url(verb string, more ...string) string {
	return "/v1/" + verb + "/" + c.Target + when(c.key != "", "/"+url.PathEscape(c.key)) + query(append(c.params(), more...))
}

func query(params []string) string { return when(len(params) > 0, "?"+strings.Join(params, "&")) }

// takeBody is the body of a take, a reservation, a batch or an error.
type takeBody struct {
	api.Take
	Reason string     `json:"reason"`
	ID     string     `json:"id"`
	Takes  []takeBody `json:"takes"`

	Spent map[string]int64 `json:"spent"`
}

var takeStatus = map[model.Outcome]int{model.Allowed: 200, model.RateLimited: 429, model.ExceedsCapacity: 400, model.Blocked: 403}

func (w *world) httpTake(c call) response {
	return w.decodeTake(w.send("POST", c.url("take"), ""))
}

func (w *world) httpReset(c call) { w.decodeOK(w.send("POST", c.url("reset"), ""), new(any)) }

func (w *world) decodeTake(rec *httptest.ResponseRecorder) response {
	var body takeBody
	w.check(json.Unmarshal(rec.Body.Bytes(), &body))
	got := w.fromStatus(rec.Code, body)
	got.policies, got.retryAfter = w.parsePolicies(rec.Header()), retryAfter(rec.Header())
	return got
}

func (w *world) fromStatus(status int, body takeBody) response {
	if status == http.StatusBadRequest && body.Reason == "" {
		return response{outcome: model.Invalid}
	}
	if len(body.Takes) > 0 && body.Reason == "" { // the entries of an atomic batch share one outcome
		body.Reason = body.Takes[0].Reason
	}
	got := w.fromBody(body)
	if status != takeStatus[got.outcome] {
		w.failf("status %d for the outcome %v", status, got.outcome)
	}
	return got
}

func (w *world) fromBody(body takeBody) response {
	got := response{outcome: w.outcomeOf(body.Allowed, body.Reason), id: body.ID, warnings: map[string]int64{}}
	if body.Limit != "" {
		got.spent = &body.Spent
		got.retryAfter = time.Duration(body.RetryAfterMS) * time.Millisecond
		got.levels = []level{{body.Limit, body.Key, int64(body.Capacity + body.ToppedUp), new(int64(body.ToppedUp)), body.Remaining, new(body.Locked)}}
	}
	for _, p := range body.Limits {
		got.levels = append(got.levels, level{p.Limit, p.Key, int64(p.Capacity + p.ToppedUp), new(int64(p.ToppedUp)), p.Remaining, nil})
	}
	for limit, share := range body.WarnedAt {
		got.warnings[limit] = int64(math.Round(share * 100))
	}
	return got
}

func (w *world) httpCheck(c call) response {
	r := newRequest("GET", "/v1/check/"+c.Target+query(c.numbers()), "")
	r.Header = c.proxyHeaders()
	w.logf("GET %s with %v", r.URL.RequestURI(), r.Header)
	rec := w.serve(r)
	switch rec.Code {
	case http.StatusOK, http.StatusTooManyRequests:
		return w.fromProxyHeaders(rec.Code == http.StatusOK, rec.Header())
	case http.StatusBadRequest:
	default:
		w.failf("status %d: %s", rec.Code, rec.Body)
	}
	return response{outcome: model.Invalid}
}

// fromProxyHeaders decodes the answer of /v1/check or Envoy.
func (w *world) fromProxyHeaders(allowed bool, h http.Header) response {
	got := w.fromHeaders(allowed, h)
	if text := header(h, "X-RateLimit-Blocked"); text != when(got.outcome == model.Blocked, "true") {
		w.failf("X-RateLimit-Blocked is %q for the outcome %v", text, got.outcome)
	}
	return got
}

func (w *world) fromHeaders(allowed bool, h http.Header) response {
	got := response{outcome: w.outcomeOf(allowed, header(h, "X-RateLimit-Reason")), warnings: parseWarnings(header(h, "X-RateLimit-Warned-At"))}
	if text := header(h, "RateLimit"); text != "" {
		var l level
		_, err := fmt.Sscanf(text, "%q;a=%d", &l.limit, &l.remaining)
		w.check(err)
		got.levels = []level{l}
	}
	got.policies, got.retryAfter = w.parsePolicies(h), retryAfter(h)
	return got
}

// retryAfter returns the value of Retry-After. It returns model.Never if the header is missing,
// which means that waiting does not help.
func retryAfter(h http.Header) time.Duration {
	d, _ := time.ParseDuration(header(h, "Retry-After") + "s")
	return cmp.Or(d, model.Never)
}

// parsePolicies returns the capacities in RateLimit-Policy.
func (w *world) parsePolicies(h http.Header) map[string]int64 {
	policies := map[string]int64{}
	for item := range strings.FieldsFuncSeq(header(h, "RateLimit-Policy"), func(r rune) bool { return r == ',' }) {
		var limit string
		var capacity int64
		_, err := fmt.Sscanf(strings.TrimSpace(item), "%q;q=%d", &limit, &capacity)
		w.check(err)
		policies[limit] = capacity
	}
	return policies
}

// header finds a field in any letter case, as the node does not use Go's canonical spelling.
func header(h http.Header, name string) string {
	for field, values := range h {
		if strings.EqualFold(field, name) {
			return values[0]
		}
	}
	return ""
}

func (w *world) sendBatch(atomic bool, calls []call) *httptest.ResponseRecorder {
	var takes []map[string]any
	for _, c := range calls {
		take := map[string]any{"limit": c.Target, "key": c.key}
		if c.key == "" {
			take = map[string]any{"limit": c.Target, "keys": c.Keys}
		}
		for name, n := range c.Amounts {
			take[name] = n
		}
		if c.Size != nil {
			take["capacity"], take["refill_rate"] = c.size()
		}
		takes = append(takes, take)
	}
	body, err := json.Marshal(map[string]any{"atomic": atomic, "takes": takes})
	w.check(err)
	defer w.watchEvictions(requestsOf(calls))()
	return w.send("POST", "/v1/take", string(body))
}

func (w *world) atomicBatch(calls []call) {
	rec := w.sendBatch(true, calls)
	var body takeBody
	w.check(json.Unmarshal(rec.Body.Bytes(), &body))
	got := w.fromStatus(rec.Code, body)
	for _, take := range body.Takes {
		if !body.Allowed {
			break
		}
		entry := w.fromBody(take)
		if l := w.model.Config.Limit(take.Limit); l != nil && !l.Shadow && !l.IsBan() {
			got.levels = append(got.levels, entry.levels...)
		}
		for limit, percent := range entry.warnings {
			got.warnings[limit] = max(got.warnings[limit], percent)
		}
	}
	w.decide(got, requestsOf(calls)...)
}

func requestsOf(calls []call) (requests []model.Request) {
	for _, c := range calls {
		requests = append(requests, c.Request)
	}
	return requests
}

// independentBatch sends a batch that is not atomic. A cost above both the customer's and the
// limit's own capacity rejects all of it.
func (w *world) independentBatch(calls []call) {
	rec := w.sendBatch(false, calls)
	impossible := func(v model.Verdict) bool {
		return v.Denies() && v.Outcome == model.ExceedsCapacity && (v.Limit.Sized || v.Cost > v.Limit.Capacity)
	}
	for _, c := range calls {
		if d := w.model.Predict(c.Request); d.Outcome == model.ExceedsCapacity && slices.ContainsFunc(d.Verdicts, impossible) {
			w.decide(w.decodeTake(rec), c.Request)
			return
		}
	}
	var body takeBody
	w.check(json.Unmarshal(rec.Body.Bytes(), &body))
	status := http.StatusOK
	if slices.ContainsFunc(body.Takes, func(take takeBody) bool { return !take.Allowed }) {
		status = http.StatusTooManyRequests
	}
	if len(body.Takes) != len(calls) || rec.Code != status || body.Allowed != (status == http.StatusOK) {
		w.failf("status %d with %s", rec.Code, rec.Body)
	}
	for i, c := range calls {
		w.decide(w.fromBody(body.Takes[i]), c.Request)
	}
}
