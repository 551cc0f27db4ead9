// Package errcode sets the code of an error, and derives it from the words of a node that is too
// old to send one.
package errcode

import (
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// With returns a copy of r with that code.
func With(code api.Code, r *api.Refusal) *api.Refusal {
	out := *r
	out.Code = code
	return &out
}

// Infer returns the code of an error that was received from a node. If the node is too old to send
// one, the code is derived from the words of its release, and is "" if they imply none.
//
// Released clients match the same words, so they must stay in the errors that have these codes.
func Infer(r *api.Refusal) api.Code {
	says := func(words string) bool { return strings.Contains(r.Detail, words) }
	isUnavailable := r.Status == http.StatusServiceUnavailable
	switch {
	case r.Code != "":
		return r.Code
	case r.Status == http.StatusNotFound && strings.HasPrefix(r.Detail, "nothing is at this path"):
		return api.CodeNoRoute
	case r.Status == http.StatusGone && says("reservation expired"):
		return api.CodeReservationExpired
	case isUnavailable && says("loading its data"):
		return api.CodeLoading
	case says("nothing was "), isUnavailable && says("has reached its maximum"):
		return api.CodeNotApplied
	}
	return ""
}
