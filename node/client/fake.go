package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// Fake stands in for the nodes in an application's tests. Set it as Config.Transport, and no
// connection is made. It counts nothing: it allows every request until it is told to deny or to
// fail, and records the calls. The zero value is ready to use, by any number of goroutines.
type Fake struct {
	mu      sync.Mutex // guards the rest
	denial  api.Reason // the reason to deny with; "" allows requests
	wait    time.Duration
	failing bool
	calls   []FakeCall
	served  map[string]bool // the set of calls with an idempotency key that have been allowed
}

// FakeCall is a call that a Fake has received.
type FakeCall struct {
	Operation string     // as in the HTTP API: take, refund, reserve, renew, settle, charge, reset, pause, report or buckets; or vote, ratings or ranking
	Limit     string     // the limit or group; for a renewal or settlement, that of the reservation
	Key       string     // "" with named keys; the subject of a vote
	Params    url.Values // such as cost, amounts, named keys and the application's own idempotency_key; a report has remaining

	Queue *api.Queue    // set for a pause, a report, and a take or reservation that waits in a queue; otherwise nil
	Wait  time.Duration // the longest wait, or the length of a pause, which the Fake only records
}

// Allow makes later takes, reservations and votes succeed.
func (f *Fake) Allow() { f.set("", 0, false) }

// Deny makes the Fake deny later takes, reservations and votes with the given reason, such as
// api.ReasonRateLimited or api.ReasonBlocked.
func (f *Fake) Deny(reason api.Reason, retryAfter time.Duration) {
	f.set(cmp.Or(reason, api.ReasonRateLimited), retryAfter, false)
}

// Fail makes later calls fail as they would in an outage.
func (f *Fake) Fail() { f.set("", 0, true) }

func (f *Fake) set(denial api.Reason, wait time.Duration, failing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.denial = denial
	f.wait = wait
	f.failing = failing
}

// Calls returns the calls received so far. A failed call is listed once for each node that the
// client tried.
func (f *Fake) Calls() []FakeCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// RoundTrip implements http.RoundTripper.
func (f *Fake) RoundTrip(r *http.Request) (*http.Response, error) {
	_, path, _ := strings.Cut(r.URL.EscapedPath(), "/v1/")
	path, queued := strings.CutPrefix(path, "wait/")
	parts := append(strings.SplitN(path, "/", 3), "", "")
	call := FakeCall{Operation: parts[0], Limit: api.Unescape(parts[1]), Key: api.Unescape(parts[2]), Params: r.URL.Query()}
	ratingCall, isRating := fakeRatingCall(r, call.Operation, call.Limit)
	if isRating {
		call = ratingCall
	}
	if queued {
		call.Queue = &api.Queue{
			Limit:    r.Header.Get(api.HeaderQueue),
			Tenant:   r.Header.Get(api.HeaderTenant),
			Priority: api.Priority(r.Header.Get(api.HeaderPriority)),
		}
		call.Wait, _ = time.ParseDuration(r.Header.Get(api.HeaderWait)) // the client has formatted the header, so it is valid
	}
	//lint:ignore SA1008 see keyHeader
	key := cmp.Or(strings.Join(r.Header[keyHeader], ""), r.Clone(r.Context()).PostFormValue(keyParam)) //nolint:staticcheck // as above
	if key != "" && !strings.HasPrefix(key, generatedPrefix) {
		call.Params.Set(keyParam, key)
	}
	if call.Operation == "report" {
		call.Params.Set("remaining", r.Header.Get(api.HeaderLegacyRemaining))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call)
	w := &fakeResponse{header: http.Header{}, status: http.StatusOK}
	switch problem := call.check(r.Header.Get(api.HeaderRequest) != ""); {
	case f.failing:
		api.Problem{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Detail: "the fake was told to fail, so nothing was counted"}.Write(w)
	case isRating:
		f.respondToRating(w, call)
	case problem != "":
		api.Problem{Status: http.StatusBadRequest, Detail: problem}.Write(w)
	default:
		f.respond(w, call)
	}
	resp := &http.Response{StatusCode: w.status, Status: http.StatusText(w.status), Header: http.Header{}, Body: io.NopCloser(&w.Buffer)}
	for name, values := range w.header {
		resp.Header[http.CanonicalHeaderKey(name)] = values
	}
	return resp, nil
}

// check returns the reason why any node would reject the call regardless of its config, or "". With
// named keys, it does not validate amounts, because it cannot distinguish them from keys.
func (c FakeCall) check(described bool) string {
	if c.Limit == "" {
		return "the limit name is missing"
	}
	namedKeys := c.Key == "" && c.Operation != "settle" && c.Operation != "renew"
	for name := range c.Params {
		value, least := c.Params.Get(name), int64(0)
		if name == "cost" && c.Operation == "take" && !described {
			least = 1
		}
		switch {
		case name == "ttl":
			if ttl, err := time.ParseDuration(value); err != nil || ttl < time.Second || ttl > time.Hour {
				return "ttl must be from 1s to 1h"
			}
		case name == "refill_rate" && value == "":
			return "capacity and refill_rate are required together"
		case name == "remaining" && c.Operation == "report":
		case name == "refill_rate", name == keyParam, name == "only", namedKeys && name != "cost" && name != "capacity":
		default:
			if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < least || n > forwarded.MaxCost {
				return fmt.Sprintf("%s must be an integer from %d to %d", name, least, forwarded.MaxCost)
			}
		}
	}
	return ""
}

// fakeResponse is a minimal http.ResponseWriter. Using httptest instead would link that package
// into every program that uses the client.
type fakeResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *fakeResponse) Header() http.Header    { return w.header }
func (w *fakeResponse) WriteHeader(status int) { w.status = status }

// respond writes the response that a node would send. It uses the limit's name as the reservation
// ID. The caller must hold mu.
func (f *Fake) respond(w http.ResponseWriter, call FakeCall) {
	bucket := map[string]any{"limit": call.Limit, "key": call.Key, "remaining": 1, "tokens": 1, "capacity": 1}
	body := map[string]any{"allowed": true, "id": call.Limit, "used": json.Number(cmp.Or(call.Params.Get("used"), "0"))}
	maps.Copy(body, bucket)
	switch takes := call.Operation == "take" || call.Operation == "reserve"; {
	case call.Operation == "refund":
		w.WriteHeader(http.StatusNoContent)
		return
	case call.Operation == "pause":
		body["paused_for_ms"] = api.Millis(call.Wait)
	case call.Operation == "report":
		body["lowered_by"] = 0
	case call.Operation == "settle":
		body["applied"] = true
	case call.Operation == "reset":
		body["limits"] = []any{bucket}
	case takes && f.denial == api.ReasonBlocked:
		api.Problem{Status: http.StatusForbidden, Reason: f.denial, Detail: "the fake was told to block"}.Write(w)
		return
	case takes && f.denial == api.ReasonExceedsCapacity:
		api.Problem{Status: http.StatusBadRequest, Reason: f.denial, Detail: "the fake was told to deny"}.Write(w)
		return
	case takes && f.denial != "":
		body["allowed"] = false
		body["id"] = ""
		body["remaining"] = 0
		body["reason"] = f.denial
		body["retry_after_ms"] = api.Millis(f.wait)
		w.Header().Set(api.HeaderRetryAfter, api.RetryAfter(0, f.wait))
		w.Header().Set(api.HeaderReason, string(f.denial))
		w.WriteHeader(http.StatusTooManyRequests)
	}
	if call.Params.Has(keyParam) && body["allowed"] == true {
		if f.served == nil {
			f.served = map[string]bool{}
		}
		request := fmt.Sprintf("%q %q %q %q", call.Operation, call.Limit, call.Key, call.Params)
		body["again"], f.served[request] = f.served[request], true
	}
	_ = json.NewEncoder(w).Encode(body) // writing to a fakeResponse cannot fail
}
