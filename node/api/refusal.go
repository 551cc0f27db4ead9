package api

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// Reason says why a request was denied. It is the field "reason" of response bodies, and the header X-RateLimit-Reason.
type Reason string

// A denial is a decision and not a failure: a caller that fails open must still deny the request.
const (
	ReasonRateLimited     Reason = "rate_limited"     // too few tokens are left
	ReasonBlocked         Reason = "blocked"          // an operator has blocked the customer
	ReasonExceedsCapacity Reason = "exceeds_capacity" // the cost is more than a full bucket holds
	ReasonUndecided       Reason = "undecided"        // the limit could not be checked, for lack of a leader or of room for the key
)

// Refusal is a request that has failed. With status 503, a write may still have been applied, unless Code rules that out.
type Refusal struct {
	Status int    // of HTTP
	Detail string // what to do about it
	Again  bool   // the same call may succeed in a second
	Reason Reason // set if the request was valid and denied
	Code   Code   // "" is sent as CodeOther
}

func (r *Refusal) Error() string { return r.Detail }

// Blocked is the refusal of a blocked customer. It never has the operator's note, because a take
// needs no token, and applications pass its error on.
func Blocked(customer string) *Refusal {
	return &Refusal{Status: 403, Detail: customer + " is blocked", Reason: ReasonBlocked}
}

// ExceedsCapacity returns the error for a cost that a full bucket cannot pay.
func ExceedsCapacity(limit string, cost, capacity int64) *Refusal {
	r := Refuse("%d tokens are more than the capacity of %q (%d), so the request can never succeed; reduce its cost", cost, limit, capacity)
	r.Reason = ReasonExceedsCapacity
	return r
}

// Refuse is a bad request.
func Refuse(format string, args ...any) *Refusal {
	return &Refusal{Status: 400, Detail: fmt.Sprintf(format, args...)}
}

// Problem is the body of an error, as RFC 9457 has it. The detail says what to do.
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Code   Code   `json:"code,omitempty"`   // in every error of a node
	State  State  `json:"state,omitempty"`  // of the node, from /readyz
	Reason Reason `json:"reason,omitempty"` // of a denial

	StrictUnavailable string   `json:"strict_unavailable,omitempty"` // from /readyz: see Cluster
	Finding           *Finding `json:"finding,omitempty"`            // from /readyz: Detail in fields

	Violated []string `json:"violated-policies,omitempty"` // as draft-ietf-httpapi-ratelimit-headers has it

	Degraded bool `json:"-"` // no node responded, and the middleware's fallback denied the request
}

// Write answers with the problem. Its type and title follow from the status.
func (p Problem) Write(w http.ResponseWriter) {
	p.Title, p.Type = http.StatusText(p.Status), "about:blank" // the status says it all
	switch p.Status {
	case http.StatusServiceUnavailable:
		p.Type = "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity"
	case http.StatusTooManyRequests:
		p.Type = "https://iana.org/assignments/http-problem-types#quota-exceeded"
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Cache-Control", "no-store")
	if p.Reason != "" {
		w.Header()[HeaderReason] = []string{string(p.Reason)}
	}
	w.WriteHeader(p.Status)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false) // a detail may have a URL to write
	_ = out.Encode(p)        // the caller may be gone
}

// WithCode returns a copy of r with that code.
func WithCode(code Code, r *Refusal) *Refusal {
	out := *r
	out.Code = code
	return &out
}
