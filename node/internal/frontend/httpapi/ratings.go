package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/rating"
)

const (
	defaultTop = 10
	maxRanked  = 1000
)

// subjectPath reads {subject}; a slash in it is written %2F, as in the key of a bucket.
func subjectPath(r *http.Request, rest string) (string, error) {
	if strings.Contains(rest, "/") {
		return "", api.Refuse("the subject contains an unescaped slash; encode it as %%2F")
	}
	subject, err := pathText(r, rest)
	if err == nil {
		err = (&rating.Ballot{Subject: subject, Vote: 1}).Check()
	}
	return subject, err
}

// removeRating is DELETE /v1/ratings/{subject}.
func (s *API) removeRating(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	subject, err := subjectPath(r, rest)
	if err != nil {
		return 0, err
	}
	return s.removeRatings(w, r, subject, false)
}

// removePrefix is DELETE /v1/ratings?prefix=spam-.
func (s *API) removePrefix(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	prefix := r.URL.Query().Get("prefix")
	if prefix == "" {
		return 0, api.Refuse("expected only a prefix parameter, as in ?prefix=spam-, which removes all subjects that start with it")
	}
	return s.removeRatings(w, r, prefix, true)
}

func (s *API) removeRatings(w http.ResponseWriter, r *http.Request, name string, prefix bool) (int, error) {
	t := newTransfer(w, r)
	removed, err := s.Ratings.RemoveRatings(name, prefix)
	s.record(r, audit.Event{Action: audit.RemoveRatings, Amount: new(int64(removed)), Details: []any{"name", name, "prefix", prefix}, Err: err})
	if err != nil {
		return 0, err
	}
	if err := s.storeRemoval(r.Context()); err != nil { // even if nothing was removed: this may be a retry
		return 0, &api.Refusal{Status: http.StatusServiceUnavailable,
			Detail: "the removal is in effect, but a crash could undo it, because it is not stored; repeat it: " + err.Error()}
	}
	return reply(t.w, map[string]int{"removed": removed})
}

// storeRemoval does nothing on a node without stores, which keeps no votes either.
func (s *API) storeRemoval(ctx context.Context) error {
	if s.Cluster().Store.WritesTo == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	return s.Snapshot(ctx)
}
