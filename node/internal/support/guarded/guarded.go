// Package guarded connects a middleware.Guard to the Go client and the embedded node. Their takes return more than the released
// middleware.RefundableTake can, and applications have no use for the difference, so it is not in the public API.
package guarded

import "net/http"

// Take is like middleware.Take.
type Take func(r *http.Request, answer http.Header, key string, keys map[string]string) (Outcome, error)

// Outcome is the result of a Take.
type Outcome struct {
	DeniedBy string           // the limit that denied the request, or ""
	Refund   func() error     // nil: there is nothing to refund
	Observe  func(status int) // counts the response if its status counts, without blocking; nil: no status does
}

// Package middleware sets these. It imports this package, so guard, a *middleware.Guard, and decision, a *middleware.Decision, cannot have their types.
var (
	Handler func(guard any, next http.Handler, take Take) http.Handler
	Decide  func(guard any, r *http.Request, take Take) (decision any)
	Admit   any // func(*middleware.Guard, *http.Request, http.Header, Take) middleware.Decision; a result of type any would be allocated
)
