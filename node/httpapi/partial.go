package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
)

const partialParam = "partial"

// complete makes an export fail if the node's data is known to be partial, unless the query has
// partial=true. The handler does not see the parameter.
func (s *API) complete(export handler) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (_ int, err error) {
		acceptsPartial := false
		if query := r.URL.Query(); query.Has(partialParam) {
			if acceptsPartial, _, err = readBool(r, partialParam); err != nil {
				return 0, err
			}
			query.Del(partialParam)
			r = r.Clone(r.Context())
			r.URL.RawQuery = query.Encode()
		}
		if missing := s.warnIfPartial(w); missing != "" && !acceptsPartial {
			return 0, &api.Refusal{Status: http.StatusServiceUnavailable,
				Detail: "this node's data may be incomplete: " + missing + "; use another node, or export it anyway with --partial (over HTTP, ?partial=true)"}
		}
		return export(w, r, rest)
	}
}

// warnIfPartial returns why the node's data is known to be partial, or "", and adds that to the
// response.
func (s *API) warnIfPartial(w http.ResponseWriter) string {
	missing := s.start.Data().Missing
	if missing != "" {
		w.Header()[api.HeaderPartial] = []string{missing}
	}
	return missing
}
