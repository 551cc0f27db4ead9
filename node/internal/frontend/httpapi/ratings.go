package httpapi

import (
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
)

const (
	defaultTop = 10
	maxRanked  = 1000
	ballotHelp = `expected {"vote":1,"rater":"alice"}, where vote is 1, -1, or 0 to withdraw, and rater is omitted for an anonymous vote`
)

// rate is POST /v1/ratings/{subject}: 200 with the rating as it is now, and whether this request
// changed it; or 429 with the body of a take, if the rater's bucket is dry.
func (s *API) rate(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	b, err := s.readBallot(w, r, rest)
	if err != nil {
		return 0, err
	}
	if err := s.checkTimeout(w, r, &decision.Request{Name: s.Ratings.RatingsLimit()}); err != nil {
		return 0, err
	}
	out, err := s.Ratings.Rate(b)
	if err != nil {
		return 0, err
	}
	if b.Rater == "" {
		peer, _ := forwarded.Peer(r)
		client := forwarded.Walk(peer, r.Header["X-Forwarded-For"], s.trusted.Contains)
		s.proxies.Note(s.Logger, forwarded.ChainOf(r, client), !out.Take.Allowed)
	}
	res := s.decisions.ResultOf(limiter.Ask{Key: key.Rewrite(out.Take.Limit.KeySpec, b.Payer), Decision: out.Take})
	if !res.Allowed {
		return s.writeTake(w, nil, &res), nil
	}
	writeHead(w, &res, s.headerOptions(), jsonField)
	writeBody(w, func(body []byte) []byte {
		body = appendRating(append(body, '{'), out.Rating)
		body = strconv.AppendInt(append(body, `,"vote":`...), int64(b.Vote), 10)
		return append(strconv.AppendBool(append(body, `,"changed":`...), out.Changed), '}')
	})
	return http.StatusOK, nil
}

func (s *API) readBallot(w http.ResponseWriter, r *http.Request, rest string) (b rating.Ballot, err error) {
	if b.Subject, err = subjectPath(r, rest); err != nil {
		return b, err
	}
	if r.URL.RawQuery != "" {
		return b, api.Refuse("send the vote in the body, and no query; %s", ballotHelp)
	}
	body, err := readBody(w, r)
	if err != nil {
		return b, err
	}
	var in struct {
		Vote  *int   `json:"vote"`
		Rater string `json:"rater"`
	}
	if err := readJSON(body, &in, ballotHelp); err != nil {
		return b, err
	}
	if in.Vote == nil {
		return b, api.Refuse("the vote is missing; %s", ballotHelp)
	}
	b.Vote, b.Rater, b.Payer = *in.Vote, in.Rater, in.Rater
	if b.Rater == "" {
		b.Once, b.Payer = strings.TrimSpace(r.Header.Get("Idempotency-Key")), raterAddress(r, s.trusted)
	}
	return b, nil
}

// raterAddress is whom an anonymous vote is charged to: the client's address as /v1/check finds it.
func raterAddress(r *http.Request, trusted netset.Set) string {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return "unknown"
	}
	return string(api.AppendNet(nil, forwarded.Walk(peer.Addr(), r.Header["X-Forwarded-For"], trusted.Contains), api.Subscriber))
}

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
	removed, err := s.Ratings.RemoveRatings(name, prefix)
	s.record(r, audit.Event{Action: audit.RemoveRatings, Amount: new(int64(removed)), Details: []any{"name", name, "prefix", prefix}, Err: err})
	if err != nil {
		return 0, err
	}
	return reply(w, map[string]int{"removed": removed})
}
