package httpapi

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/request/key"
)

const (
	maxListedVotes = 10_000 // in one response
	votesCovered   = "the votes that this node has received"
)

// listVotes handles GET /-/votes/{rater}?after=SUBJECT.
func (s *API) listVotes(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	rater, err := raterPath(r, rest)
	if err := cmp.Or(err, onlyQuery(r, "after"), s.requireCaughtUp()); err != nil {
		return 0, err
	}
	after := r.URL.Query().Get("after")
	if after == "" {
		s.recordExport(r, "", "data", "votes", "rater", hashedRater(rater))
	}
	type vote struct {
		Subject string `json:"subject"`
		Vote    int    `json:"vote"`
	}
	body := struct {
		Votes  []vote `json:"votes"`
		Next   string `json:"next,omitempty"`
		Covers string `json:"covers"`
	}{Votes: []vote{}, Covers: votesCovered}
	t := newTransfer(w, r)
	for subject, value := range s.Ratings.VotesOf(rater, after) {
		if len(body.Votes) == maxListedVotes {
			body.Next = body.Votes[maxListedVotes-1].Subject
			break
		}
		body.Votes = append(body.Votes, vote{subject, value})
	}
	return reply(t.w, body)
}

// withdrawVotes handles DELETE /-/votes/{rater}.
func (s *API) withdrawVotes(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	rater, err := raterPath(r, rest)
	if err := cmp.Or(err, noParams(w, r), s.requireCaughtUp()); err != nil {
		return 0, err
	}
	t := newTransfer(w, r)
	withdrawn := s.Ratings.Withdraw(rater)
	s.record(r, audit.Event{Action: audit.WithdrawVotes, Amount: new(int64(withdrawn)), Details: []any{"rater", hashedRater(rater)}})
	var warnings []string
	if withdrawn > 0 {
		if err := s.Snapshot(r.Context()); err != nil {
			warnings = []string{"the votes are withdrawn, but that is not stored: " + err.Error()}
		}
	}
	return reply(t.w, struct {
		Withdrawn int      `json:"withdrawn"`
		Covers    string   `json:"covers"`
		Warnings  []string `json:"warnings,omitempty"`
	}{withdrawn, votesCovered, warnings})
}

func raterPath(r *http.Request, rest string) (string, error) {
	if rest == "" {
		return "", api.Refuse("the rater is missing, as in /-/votes/alice")
	}
	if strings.Contains(rest, "/") {
		return "", api.Refuse("the rater contains an unescaped slash; encode it as %%2F, and do not let a proxy decode the path")
	}
	rater, err := pathText(r, rest)
	return rater, cmp.Or(err, (&rating.Ballot{Subject: "any", Rater: rater}).Check())
}

// hashedRater names a rater in the audit log, which outlives an erasure.
func hashedRater(rater string) string { return key.HashPrefix + string(key.AppendHash(nil, rater)) }
