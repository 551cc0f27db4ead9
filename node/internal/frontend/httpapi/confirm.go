package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/durable"
)

// confirmable lets the handler of an account write accept the parameter confirm. The handler does
// not see it.
func (s *API) confirmable(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		values := r.URL.Query()[decision.ConfirmArg]
		if values == nil || s.isConfiguredName(r, rest, decision.ConfirmArg) {
			return next(w, r, rest)
		}
		withoutMajority, err := decision.ParseConfirm(strings.Join(values, ","))
		if err != nil {
			return 0, err
		}
		if withoutMajority {
			r = r.WithContext(durable.WithoutMajority(r.Context()))
		}
		return next(w, withoutParam(r, decision.ConfirmArg), rest)
	}
}

// withoutParam returns a copy of r whose query lacks a parameter.
func withoutParam(r *http.Request, name string) *http.Request {
	fields := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(f string) bool { return strings.HasPrefix(f, name+"=") })
	r = r.Clone(r.Context())
	r.URL.RawQuery = strings.Join(fields, "&")
	return r
}

// isConfiguredName reports whether the limit of a top-up has a key or an amount with this name.
func (s *API) isConfiguredName(r *http.Request, rest, name string) bool {
	if !strings.HasPrefix(r.URL.Path, "/v1/topup/") {
		return false
	}
	limit, _, err := bucketPath(r, rest)
	return err == nil && decision.HasName(s.decisions.ArgNames(&decision.Request{Op: decision.TopUp, Name: limit}), name)
}
