package httpapi

import (
	"net/http"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/rating"
)

// These routes are outside /v1/ratings, where every name is a subject.

const lookupHelp = `expected {"subjects":["latte","mocha"],"rater":"alice"}, where rater is optional`

// lookUpRatings handles POST /v1/rating-lookup. The subjects may not fit into a URL, and access
// logs should not have the rater.
func (s *API) lookUpRatings(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	body, err := readBody(w, r)
	if err != nil {
		return 0, err
	}
	var in struct {
		Subjects []string `json:"subjects"`
		Rater    string   `json:"rater"`
	}
	if err := readJSON(body, &in, lookupHelp); err != nil {
		return 0, err
	}
	if in.Subjects == nil || r.URL.RawQuery != "" {
		return 0, api.Refuse("send the subjects in the body, and no query; %s", lookupHelp)
	}
	if in.Rater != "" {
		if err := s.authorize(access.Authorized, w, r); err != nil {
			return 0, err
		}
	}
	all, votes, err := s.Ratings.LookRatings(in.Subjects, in.Rater)
	if err != nil {
		return 0, err
	}
	type row struct {
		ratingBody
		Vote *int `json:"vote,omitempty"`
	}
	rows := make([]row, len(all))
	for i := range all {
		rows[i].ratingBody = newRatingBody(all[i])
		if in.Rater != "" {
			rows[i].Vote = &votes[i]
		}
	}
	return reply(w, map[string][]row{"ratings": rows})
}

// rankingPage handles GET /v1/ranking?top=10&prefix=&order=worst&after=CURSOR.
func (s *API) rankingPage(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	top, err := readCount(r, "top", defaultTop, maxRanked)
	if err != nil {
		return 0, err
	}
	query := r.URL.Query()
	for name, values := range query {
		if !slices.Contains([]string{"top", "prefix", "order", "after"}, name) || len(values) > 1 {
			return 0, api.Refuse("the parameter %.64q is unknown or repeated; use each of top, prefix, order and after at most once", api.Redact(name))
		}
	}
	order := query.Get("order")
	if !slices.Contains([]string{"", "best", "worst", "disliked"}, order) {
		return 0, api.Refuse("invalid order %.64q; use disliked, best or worst", api.Redact(order))
	}
	return s.writeRanking(w, rating.RankingQuery{
		Top: top, Prefix: query.Get("prefix"),
		Worst: order == "worst", Disliked: order == "disliked", After: query.Get("after"),
	})
}

func (s *API) writeRanking(w http.ResponseWriter, q rating.RankingQuery) (int, error) {
	page, next, err := s.Ratings.Ranking(q)
	if err != nil {
		return 0, err
	}
	rows := make([]ratingBody, len(page))
	for i := range page {
		rows[i] = newRatingBody(page[i])
	}
	return reply(w, struct {
		Ratings []ratingBody `json:"ratings"`
		Next    string       `json:"next,omitempty"`
	}{rows, next})
}
