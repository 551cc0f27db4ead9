// Package guarded connects a middleware.Guard to the Go client and the embedded node. Their takes
// return more than the released middleware.RefundableTake can, and applications have no use for the
// difference, so it is not in the public API.
package guarded

import "net/http"

// Take is like middleware.Take.
type Take func(r *http.Request, answer http.Header, key string, keys map[string]string) (Outcome, error)

// Outcome is the result of a Take.
type Outcome struct {
	DeniedBy string           // the limit that denied the request, or ""
	Refund   func() error     // nil: there is nothing to refund
	Observe  func(status int) // counts the response if its status counts, without blocking; nil: no status does
	Needs    []string         // with an error: the attributes that the keys read, as a node last reported them
}

// Guard is the internal API of a *middleware.Guard. D is middleware.Decision, which this package
// cannot import. As an any, it would be allocated.
type Guard[D any] interface {
	Wrap(next http.Handler, take Take) http.Handler
	DecideRequest(r *http.Request, take Take) *D
	Admit(r *http.Request, header http.Header, take Take) D
}

// Hook is the function that Of calls. Package middleware sets it.
var Hook any

// Of returns the internals of a *middleware.Guard. It does not allocate.
func Of[D, G any](guard G) Guard[D] { return Hook.(func(G) Guard[D])(guard) }
