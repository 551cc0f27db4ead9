package httpapi

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

// listDenials handles GET /v1/denials?limit=daily&key=ann&n=100.
func (s *API) listDenials(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	if s.Denials == nil {
		return 0, errNoRoute
	}
	q, err := readRowQuery(r)
	if err != nil {
		return 0, err
	}
	all := s.Denials.Cluster(r.Context(), q)
	if q.Limit != "" && len(all.Denials) == 0 && s.Limiter.Named(q.Limit) == nil { // a removed limit may still have rows
		return 0, unknownLimit(q.Limit)
	}
	return reply(w, all)
}

// readRowQuery reads the filters of the lists of denials and bans.
func readRowQuery(r *http.Request) (q denials.Query, err error) {
	query, err := readQuery(r, "?limit=daily&key=ann&n=100")
	if err != nil {
		return q, err
	}
	for name, values := range query {
		if !slices.Contains([]string{"limit", "key", "n"}, name) || len(values) > 1 {
			return q, api.Refuse("the parameter %.64q is unknown or repeated; use each of limit, key and n at most once", api.Redact(name))
		}
	}
	q = denials.Query{Limit: query.Get("limit"), Key: query.Get("key")}
	q.Rows, err = readCount(r, "n", 100, denials.MaxRows)
	return q, err
}

func unknownLimit(name string) error {
	return fmt.Errorf("%w %.64q; GET /v1/limits lists the active limits", limiter.ErrUnknownLimit, api.Redact(name))
}
