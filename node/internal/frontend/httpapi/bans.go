package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/internal/decision/view"
)

// listBans handles GET /v1/bans?limit=trap&key=203.0.113.7&n=100. Equal calls at the same time
// share one scan of the buckets.
func (s *API) listBans(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	q, err := readRowQuery(r)
	if err != nil {
		return 0, err
	}
	if err := s.requireCaughtUp(); err != nil {
		return 0, err
	}
	if q.Limit != "" && s.Limiter.Named(q.Limit) == nil {
		return 0, unknownLimit(q.Limit)
	}
	shared, _, _ := s.ranks.Do("bans?"+r.URL.RawQuery, func() (any, error) { return view.Bans(s.Limiter, q), nil })
	return reply(w, shared)
}
