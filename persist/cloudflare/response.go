package cloudflare

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/edge/persist"
)

// answer is the JSON envelope of every API response.
type answer struct {
	Success *bool           `json:"success"`
	Result  any             `json:"result"`
	Errors  json.RawMessage `json:"errors"` // decoded separately, because other servers may use another form
	Info    json.RawMessage `json:"result_info"`
}

// Codes of Cloudflare's errors. 7000 and 7003 mean that there is no such route, or no such object
// in it.
var (
	deniedCodes        = []int{1000, 6003, 9103, 9106, 9109, 10000, 10023}
	misconfiguredCodes = []int{7000, 7003, 10006, 10010, 10012, 10013, 10042}
	rejectedCodes      = []int{10029, 10030, 10047}
	throttledCodes     = []int{971, 10429}
)

const (
	codeNoKey      = 10009
	codeKeyRate    = 10022 // more than one write a second to one key
	codeDailyQuota = 10048 // the free plan's daily quota is exhausted until midnight UTC

	defaultRetryAfter = time.Minute // used if a 429 response has no Retry-After
	maxRetryAfter     = time.Hour   // longer Retry-After values are capped to this
	keyPause          = time.Second

	checkToken = "check the API token in the variable named by token_env (CF_API_TOKEN); it needs the permission Account › Workers KV Storage › Edit on this account"
	checkIDs   = "check account_id, namespace_id and base_url"
)

// read decodes the response to a request. The result named short is true if a failure is probably
// transient.
func (s *Store) read(r request, res *http.Response, body []byte) (cursor string, _ *persist.Error, short bool) {
	a, tooLarge := answer{Result: r.result}, len(body) > maxAnswerBytes
	err := error(nil)
	if !tooLarge {
		err = json.Unmarshal(body, &a)
	}
	var other *json.UnmarshalTypeError // after this error, the rest of the response has still been decoded
	ofAPI := a.Success != nil && (err == nil || errors.As(err, &other))
	switch {
	case res.StatusCode >= 300 || !ofAPI || !*a.Success:
		e, short := s.failure(r.op, res, &a, ofAPI, tooLarge)
		return "", e, short
	case err != nil && r.writes():
		return "", s.fail(r.op, persist.Unknown, errors.New("the response does not say which keys succeeded")), false
	case err != nil:
		return "", s.fail(r.op, persist.Failed, errors.New("the response is not in Cloudflare's format; check base_url")), false
	}
	return a.cursor(), nil, false
}

// failure classifies an error response by its HTTP status and Cloudflare's error codes. The result
// named short is true if the failure is probably transient.
//
//	10048                      Throttled without a pause, because a paid plan lifts the quota at once
//	429 + 10022                Throttled for a second
//	429, 971, 10429            Throttled for Retry-After
//	413, 10029, 10030, 10047   Rejected
//	401, 403, 10000, 9109, …   Denied
//	404 + 10009                no error: there is no such key
//	404, 7003, 10013, …, 3xx   Misconfigured
//	408, 504, 524              Unknown: a gateway gave up waiting
//	5xx, no JSON, no success   Failed, and short unless Retry-After says how long
//	other 4xx                  Failed: it may not be for ever, so no data is dropped
func (s *Store) failure(op string, res *http.Response, a *answer, ofAPI, tooLarge bool) (_ *persist.Error, short bool) {
	codes, message := a.failures()
	has := func(known ...int) bool {
		return slices.ContainsFunc(codes, func(code int) bool { return slices.Contains(known, code) })
	}
	status, now := res.StatusCode, time.Now()
	wait, named := parseRetryAfter(res.Header.Get("Retry-After"), now)
	isRefusal := status == http.StatusUnauthorized || status == http.StatusForbidden
	kind := persist.Failed
	advice := ""
	until := time.Time{}
	switch {
	case has(codeDailyQuota):
		kind = persist.Throttled
		advice = "the daily quota of the free plan is exhausted; paid plans have no daily quota"
	case status == http.StatusTooManyRequests && has(codeKeyRate):
		kind = persist.Throttled
		advice = "KV allows one write per second to each key"
		until = now.Add(keyPause)
	case status == http.StatusTooManyRequests, has(throttledCodes...):
		kind = persist.Throttled
		advice = "too many requests from this account, API token or IP address"
		until = now.Add(wait)
	case status == http.StatusRequestEntityTooLarge, tooLarge:
		kind, advice = persist.Rejected, "the request is too large"
	case status < 500 && has(misconfiguredCodes...):
		kind, advice = persist.Misconfigured, checkIDs
	case isRefusal && !ofAPI:
		kind, advice = persist.Denied, "a proxy or a firewall has probably answered; let it pass this machine's calls to Cloudflare's API, and check base_url"
	case isRefusal, status < 500 && has(deniedCodes...):
		kind, advice = persist.Denied, checkToken
	case status < 500 && has(rejectedCodes...):
		kind = persist.Rejected
	case status == http.StatusNotFound && has(codeNoKey):
		return nil, false
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed, status >= 300 && status < 400:
		kind, advice = persist.Misconfigured, checkIDs
	case status == http.StatusRequestTimeout, status == http.StatusGatewayTimeout, status == 524:
		kind = persist.Unknown
	case status >= 400 && status < 500:
	case named && status >= 500:
		until = now.Add(wait)
	default:
		short = true
	}
	text := fmt.Sprintf("HTTP %d", status)
	switch {
	case message != "":
		text += ", " + message
	case !ofAPI:
		text += " with a body that is not an API response"
	}
	if advice != "" {
		text += ": " + advice
	}
	e := s.fail(op, kind, errors.New(text))
	e.Until = until
	return e, short
}

// failures returns the error codes in a response, and the first error message, truncated and
// without control characters.
func (a *answer) failures() (codes []int, message string) {
	var list []struct {
		Code    json.Number `json:"code"`
		Message string      `json:"message"`
	}
	if json.Unmarshal(a.Errors, &list) != nil {
		return nil, ""
	}
	for _, f := range list {
		code, err := strconv.Atoi(f.Code.String())
		if err != nil {
			continue
		}
		codes = append(codes, code)
		if message == "" {
			message = fmt.Sprintf("code %d %q", code, printable(f.Message, 120))
		}
	}
	return codes, message
}

func printable(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return text
}

// cursor returns the cursor for the next page of a listing. Cloudflare's documentation names two
// different fields for it.
func (a *answer) cursor() string {
	var info struct {
		Cursor  string `json:"cursor"`
		Cursors struct {
			After string `json:"after"`
		} `json:"cursors"`
	}
	_ = json.Unmarshal(a.Info, &info) // if result_info is missing or malformed, there is no cursor
	if info.Cursor == "" {
		return info.Cursors.After
	}
	return info.Cursor
}

// parseRetryAfter parses a Retry-After header, which holds seconds or a date. If the header is
// missing or invalid, it returns defaultRetryAfter and false.
func parseRetryAfter(header string, now time.Time) (wait time.Duration, named bool) {
	header = strings.TrimSpace(header)
	if seconds, err := strconv.ParseFloat(header, 64); err == nil && seconds >= 0 {
		return time.Duration(min(max(seconds, 1), maxRetryAfter.Seconds()) * float64(time.Second)), true
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), time.Second), maxRetryAfter), true
	}
	return defaultRetryAfter, false
}
