package httpapi

import (
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

const (
	partialParam = "partial"
	backupPath   = "/-/backup"
)

// complete makes an export fail unless it has everything that any node has acknowledged, or the
// query has partial=true. The handler does not see the parameter.
func (s *API) complete(export handler) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		r, _, err := s.requireData(w, r)
		if err != nil {
			return 0, err
		}
		return export(w, r, rest)
	}
}

// requireData names what an export or a backup lacks in a header of the response, and fails unless
// that is acceptable. It returns the request without partialParam.
func (s *API) requireData(w http.ResponseWriter, r *http.Request) (_ *http.Request, gap lifecycle.Gap, err error) {
	acceptsPartial := false
	if query := r.URL.Query(); query.Has(partialParam) {
		if acceptsPartial, _, err = readBool(r, partialParam); err != nil {
			return nil, gap, err
		}
		query.Del(partialParam)
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	gap = s.gapOf(w, r)
	gap.Evicted = r.URL.Path == "/-/usage" && s.lacksKeys(r.URL.Query()) // on every page, because evictions go on
	if !gap.Exists() {
		return r, gap, nil
	}
	cause, remedy := gap.Explain()
	w.Header()[api.HeaderPartial] = []string{cause}
	if acceptsPartial || r.URL.Path == backupPath && gap.AllowsBackup() {
		return r, gap, nil
	}
	return nil, gap, &api.Refusal{Status: http.StatusServiceUnavailable,
		Detail: "this node's data may be incomplete: " + cause + "; " + remedy + "; or use another node, or accept that with --partial (over HTTP, ?partial=true)"}
}

// gapOf returns what the response to r would lack. A cursor is valid only in the process that has
// caught up for the first page.
func (s *API) gapOf(w http.ResponseWriter, r *http.Request) lifecycle.Gap {
	query := r.URL.Query()
	isLaterPage := strings.TrimLeft(query.Get("from"), "0") != ""
	if s.Gap == nil || isLaterPage {
		return lifecycle.Gap{}
	}
	newTransfer(w, r) // catching up can outlast the server's deadlines
	l := s.Limiter.InForce().Find(query.Get("limit"))
	mayNeedLeader := l != nil && (l.Strict || l.Then != "")
	return s.Gap(r.Context(), mayNeedLeader || r.URL.Path == backupPath)
}
