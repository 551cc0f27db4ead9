package httpapi

import (
	"bytes"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/reserve"
)

// These functions read parameters in the one spelling that the clients use. For anything else, including every invalid request, they change
// nothing and return false, and the general parser decides.

// loneKey returns the idempotency key of a form that has nothing else, and needs no decoding.
func loneKey(body received) (key string, ok bool) {
	text, found := bytes.CutPrefix(body.data, []byte(decision.IdempotencyArg+"="))
	if !found || len(text) == 0 || body.err != nil || body.contentType != "application/x-www-form-urlencoded" {
		return "", false
	}
	for _, c := range text {
		if !inLoneKey[c] {
			return "", false
		}
	}
	return string(text), true
}

var inLoneKey = func() (is [256]bool) {
	for c := range is {
		is[c] = c == '-' || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
	}
	return is
}()

// addLoneKey adds the key of such a body to args.
func (s *API) addLoneKey(req *decision.Request, args *decision.Args, body received) bool {
	key, ok := loneKey(body)
	return ok && s.decisions.IsIdempotencyArg(req, decision.IdempotencyArg) && args.Add(decision.IdempotencyArg, key) == nil
}

// namedNumber reads NAME=DIGITS.
func namedNumber(text string) (name string, n int64, ok bool) {
	name, digits, _ := strings.Cut(text, "=")
	for _, c := range []byte(digits) { // strconv would allocate its error
		if n = n*10 + int64(c-'0'); c-'0' > 9 || n > crdt.MaxUsed {
			return "", 0, false
		}
	}
	return name, n, name != "" && digits != ""
}

// parsePlainReserve reads ?cost=5 or ?cost=5&ttl=60s for one limit and a key in the path. The limit's amount may stand in place of cost.
func (s *API) parsePlainReserve(r *http.Request, req *decision.Request, body received) bool {
	l := s.decisions.Limit(req)
	if l == nil || req.Key == "" || strings.EqualFold(l.Amount, "ttl") || strings.EqualFold(l.Amount, "cost") {
		return false
	}
	first, second, hasTTL := strings.Cut(r.URL.RawQuery, "&")
	name, estimate, ok := namedNumber(first)
	if !ok || name != "cost" && name != l.Amount {
		return false
	}
	var ttl time.Duration
	if hasTTL {
		text, found := strings.CutPrefix(second, "ttl=")
		if !found || strings.HasPrefix(text, "+") { // in a query, that is a space
			return false
		}
		if ttl, _ = time.ParseDuration(text); ttl < reserve.MinTTL || ttl > reserve.MaxTTL {
			return false
		}
	}
	if r.ContentLength != 0 {
		key, ok := loneKey(body)
		if !ok || decision.HasName(l.Keys, decision.IdempotencyArg) || strings.EqualFold(l.Amount, decision.IdempotencyArg) || req.SetIdempotencyKey(key) != nil {
			return false
		}
	}
	if req.TTL = ttl; name == l.Amount {
		req.Amounts = []decision.Amount{{Name: name, Value: estimate}}
	} else {
		req.Cost, req.HasCost = estimate, true
	}
	return true
}

// trySettle settles ID?used=3, if reserve.TrySettle can.
func (s *API) trySettle(r *http.Request, id string, out *reserve.Settled) bool {
	name, used, ok := namedNumber(r.URL.RawQuery)
	return ok && r.ContentLength == 0 && reserve.TrySettle(s.decisions.Reservations, id, name, used, out)
}
