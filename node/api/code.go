package api

import (
	"net/http"
	"strings"
)

// Code identifies an error to programs, whatever its wording. It is the field "code" of every error response of a node. Older nodes send none.
type Code string

// Every code except CodeOther guarantees that the request changed nothing. Later versions may add codes: treat those like CodeOther.
const (
	CodeNotApplied         Code = "not_applied"         // the request changed nothing
	CodeLoading            Code = "loading"             // the node is still loading its data
	CodeNoRoute            Code = "no_route"            // the node has no such endpoint
	CodeUnknownName        Code = "unknown_name"        // the request has a parameter, key or amount that is not accepted
	CodeReservationExpired Code = "reservation_expired" // the reservation is too old to be remembered, so an earlier settlement may have counted
	CodeOther              Code = "other"               // only the status and the reason describe the error
)

// WithCode returns a copy of r with that code.
func (r *Refusal) WithCode(code Code) *Refusal {
	out := *r
	out.Code = code
	return &out
}

// InferCode returns the code of an error that was received from a node. If the node is too old to send one, the code is derived from the words of
// its release, and is "" if they imply none.
//
// Released clients match the same words, so they must stay in the errors that have these codes.
func (r *Refusal) InferCode() Code {
	says := func(words string) bool { return strings.Contains(r.Detail, words) }
	isUnavailable := r.Status == http.StatusServiceUnavailable
	switch {
	case r.Code != "":
		return r.Code
	case r.Status == http.StatusNotFound && strings.HasPrefix(r.Detail, "nothing is at this path"):
		return CodeNoRoute
	case r.Status == http.StatusGone && says("reservation expired"):
		return CodeReservationExpired
	case isUnavailable && says("loading its data"):
		return CodeLoading
	case says("nothing was "), isUnavailable && says("has reached its maximum"):
		return CodeNotApplied
	}
	return ""
}
