package httpapi

import (
	"encoding/json/jsontext"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/rating"
)

// rating handles GET /v1/ratings/{subject}.
func (s *API) rating(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	subject, err := subjectPath(r, rest)
	if err != nil {
		return 0, err
	}
	return replyWith(w, func(b []byte) []byte {
		return append(appendRating(append(b, '{'), s.Ratings.LookRating(subject)), '}')
	})
}

// ranking handles GET /v1/ratings?top=10&prefix=.
func (s *API) ranking(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	q, err := readRankingQuery(r) // the route admits only top and prefix
	if err != nil {
		return 0, err
	}
	return writeRatings(w, s.Ratings.TopRatings(q.Top, q.Prefix), nil, "")
}

// The routes below are outside /v1/ratings, where every name is a subject.

const lookupHelp = `expected {"subjects":["latte","mocha"],"rater":"alice"}, where rater is optional`

// lookup is the body of POST /v1/rating-lookup, and the working memory for it. With many subjects
// stored, collecting its garbage would cost a third of the call.
type lookup struct {
	Subjects []string `json:"subjects"`
	Rater    string   `json:"rater"`

	body    [trustedLength]byte
	names   [rating.MaxLookup]string
	ratings [rating.MaxLookup]rating.Rating
	votes   [rating.MaxLookup]int
}

// noSubjects stays in lookup.Subjects if the field is missing. No JSON text decodes to it.
const noSubjects = "\xff"

var lookups = sync.Pool{New: func() any { return new(lookup) }}

// release returns a lookup to the pool. The decoder would keep an earlier name in place of a null.
func (in *lookup) release() {
	clear(in.names[:])
	in.Subjects, in.Rater = nil, ""
	lookups.Put(in)
}

// lookUpRatings handles POST /v1/rating-lookup. The subjects may not fit into a URL, and access
// logs should not have the rater.
func (s *API) lookUpRatings(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	in := lookups.Get().(*lookup)
	defer in.release()
	body := receive(w, r, in.body[:])
	if body.err != nil {
		return 0, body.err
	}
	in.Subjects = append(in.names[:0], noSubjects)
	if err := readJSON(body.data, in, lookupHelp); err != nil {
		return 0, err
	}
	if in.Subjects == nil || slices.Equal(in.Subjects, []string{noSubjects}) || r.URL.RawQuery != "" {
		return 0, api.Refuse("send the subjects in the body, and no query; %s", lookupHelp)
	}
	if in.Rater != "" {
		if err := s.authorize(access.Authorized, w, r); err != nil {
			return 0, err
		}
	}
	if err := s.Ratings.LookRatings(in.Subjects, in.Rater, &in.ratings, &in.votes); err != nil {
		return 0, err
	}
	var votes []int
	if in.Rater != "" {
		votes = in.votes[:]
	}
	return writeRatings(w, in.ratings[:len(in.Subjects)], votes, "")
}

// rankingPage handles GET /v1/ranking?top=10&prefix=&order=worst&after=CURSOR.
func (s *API) rankingPage(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	q, err := readRankingQuery(r)
	if err != nil {
		return 0, err
	}
	page, next, err := s.Ratings.Ranking(q)
	if err != nil {
		return 0, err
	}
	return writeRatings(w, page, nil, next)
}

var rankingParams = [...]string{"top", "prefix", "order", "after"}

func readRankingQuery(r *http.Request) (q rating.RankingQuery, err error) {
	q.Top = defaultTop
	var seen [len(rankingParams)]bool
	err = eachFormField(r.URL.RawQuery, func(f field) error {
		if f.invalid != nil {
			return unreadable(f.invalid, "invalid query string (%v); expected parameters such as ?top=10")
		}
		i := slices.Index(rankingParams[:], f.name)
		if i < 0 || seen[i] {
			return api.Refuse("the parameter %.64q is unknown or repeated; use each of top, prefix, order and after at most once", api.Redact(f.name))
		}
		seen[i] = true
		return setRankingParam(&q, f.name, f.value)
	})
	return q, err
}

func setRankingParam(q *rating.RankingQuery, name, value string) (err error) {
	switch name {
	case "top":
		q.Top, err = parseCount(name, value, maxRanked)
	case "prefix":
		q.Prefix = value
	case "after":
		q.After = value
	case "order":
		q.Worst, q.Disliked = value == "worst", value == "disliked"
		if !slices.Contains([]string{"", "best", "worst", "disliked"}, value) {
			err = api.Refuse("invalid order %.64q; use disliked, best or worst", api.Redact(value))
		}
	}
	return err
}

// writeRatings responds with a list of ratings. votes is nil, or has a rater's vote on each. next
// is the cursor of the next page, or empty.
func writeRatings(w http.ResponseWriter, all []rating.Rating, votes []int, next string) (int, error) {
	return replyWith(w, func(b []byte) []byte {
		b = append(b, `{"ratings":[`...)
		for i := range all {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendRating(append(b, '{'), all[i])
			if votes != nil {
				b = strconv.AppendInt(append(b, `,"vote":`...), int64(votes[i]), 10)
			}
			b = append(b, '}')
		}
		b = append(b, ']')
		if next != "" {
			b = appendString(append(b, `,"next":`...), next)
		}
		return append(b, '}')
	})
}

// appendRating appends the fields of a rating, without braces.
func appendRating(b []byte, r rating.Rating) []byte {
	b = appendString(append(b, `"subject":`...), r.Subject)
	b = strconv.AppendInt(append(b, `,"up":`...), r.Up, 10)
	b = strconv.AppendInt(append(b, `,"down":`...), r.Down, 10)
	b = strconv.AppendInt(append(b, `,"votes":`...), r.Up+r.Down, 10)
	b = strconv.AppendInt(append(b, `,"score":`...), r.Up-r.Down, 10)
	return jsontext.AppendFloat(append(b, `,"wilson_lower_bound":`...), r.Wilson, 64)
}
