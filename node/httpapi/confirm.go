package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/request/errcode"
)

const confirmParam = "confirm"

// confirmable lets the handler of an account write accept ?confirm=majority. The handler does not
// see the parameter.
func (s *API) confirmable(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		values := r.URL.Query()[confirmParam]
		if values == nil || s.isConfiguredName(r, rest, confirmParam) {
			return next(w, r, rest)
		}
		if !slices.Equal(values, []string{"majority"}) {
			return 0, errcode.With(api.CodeNotApplied, api.Refuse(`confirm must be given once, with the value "majority"; nothing was changed`))
		}
		fields := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(f string) bool { return strings.HasPrefix(f, confirmParam+"=") })
		r = r.Clone(account.WithConfirm(r.Context()))
		r.URL.RawQuery = strings.Join(fields, "&")
		return next(w, r, rest)
	}
}

// isConfiguredName reports whether the limit of a top-up has a key or an amount with this name.
func (s *API) isConfiguredName(r *http.Request, rest, name string) bool {
	if !strings.HasPrefix(r.URL.Path, "/v1/topup/") {
		return false
	}
	limit, _, err := bucketPath(r, rest)
	return err == nil && decision.HasName(s.decisions.ArgNames(&decision.Request{Op: decision.TopUp, Name: limit}), name)
}
