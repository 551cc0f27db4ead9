package decision

import (
	"errors"
	"net/http"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Attributes is what a front end knows about the HTTP request that is being limited.
type Attributes = match.Attributes

// hasConditions reports whether a limit has conditions that have to be checked against this
// request's attributes.
func (req *Request) hasConditions(l *limiter.Limit) bool {
	return l.Rule != nil && req.Attributes != nil
}

// maySelect reports whether some of the limits may not apply to the request.
func (req *Request) maySelect(limits []*limiter.Limit) bool {
	return req.Preflight || slices.ContainsFunc(limits, req.hasConditions)
}

// applying returns the limits whose conditions select the request. The result may use the slice
// room as its storage.
func (req *Request) applying(limits, room []*limiter.Limit) []*limiter.Limit {
	if !req.maySelect(limits) {
		return limits
	}
	subject := match.Request{Attributes: req.Attributes}
	for _, l := range limits {
		if l.Rule.Applies(&subject) && (!req.Preflight || req.hasKeyFor(l)) {
			room = append(room, l)
		}
	}
	return room
}

func (req *Request) hasKeyFor(l *limiter.Limit) bool {
	_, err := req.keyFor(l)
	return !errors.As(err, new(*KeyError))
}

// Skipped reports whether no limit applies to the request. It is allowed then, and has no Asks.
func (r *Result) Skipped() bool { return r.n == 0 }

// noLimit stands in for the tightest limit of a skipped request. It has no name and no capacity.
var noLimit = new(limiter.Limit)

// KeyError means that a limit applies, but the request lacks its key, repeats it, or has an invalid
// one. The client of the limited request can cause this error at will, so it must never be a reason
// to fail open.
type KeyError struct{ error }

func (e *KeyError) Unwrap() error { return e.error }

// keyError marks a bad request as a KeyError if the request has attributes. It returns other errors
// unchanged.
func (req *Request) keyError(err error) error {
	if err == nil || req.Attributes == nil {
		return err
	}
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) && refusal.Status == http.StatusBadRequest {
		return &KeyError{err}
	}
	return err
}
