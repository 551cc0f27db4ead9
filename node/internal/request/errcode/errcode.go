// Package errcode sets the code of an error.
package errcode

import "github.com/openclaw/edge/node/api"

// With returns a copy of r with that code.
func With(code api.Code, r *api.Refusal) *api.Refusal {
	out := *r
	out.Code = code
	return &out
}
