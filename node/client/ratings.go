package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
)

// Ballot is one vote on a subject.
type Ballot struct {
	Subject string // 1 to 255 bytes of UTF-8
	Vote    int    // 1, -1, or 0 to withdraw a vote
	Rater   string // who votes; "" is anonymous

	// IdempotencyKey makes an anonymous vote safe to repeat. Nodes store it forever, so the client
	// never generates one.
	IdempotencyKey string

	// ClientAddress is the visitor, for voting limits by address and for an anonymous vote. Nodes
	// ignore it unless this program has the API token or is in their trusted_proxies.
	ClientAddress netip.Addr

	// Keys has the keys of the voting limits, by their names in the nodes' config. The rater stands
	// in for those that are missing.
	Keys map[string]string
}

// Rating has the totals of a subject.
type Rating struct {
	Subject          string  `json:"subject"`
	Up               int64   `json:"up"`
	Down             int64   `json:"down"`
	Votes            int64   `json:"votes"`              // Up + Down
	Score            int64   `json:"score"`              // Up - Down
	WilsonLowerBound float64 `json:"wilson_lower_bound"` // a conservative estimate of the share of up votes
	Vote             int     `json:"vote"`               // the vote that was cast or looked up; 0 is none
}

// VoteResult says whether a vote was counted.
type VoteResult struct {
	Allowed bool   `json:"allowed"`
	Rating  Rating `json:"rating"`  // after the vote, if it was allowed
	Changed bool   `json:"changed"` // false if the node already had this vote, possibly from an attempt whose response was lost

	Reason       api.Reason `json:"reason,omitempty"` // why the vote was denied
	RetryAfterMS int64      `json:"retry_after_ms"`
}

// RankingQuery selects a page of a ranking. The zero value selects the ten best subjects.
type RankingQuery struct {
	Top    int    // the size of the page, up to 1,000; 0 means 10
	Prefix string // only subjects that start with it
	Order  string // "best", "worst" or "disliked"; "" means best
	After  string // the Next of the previous page
}

// Ranking is a page of a ranking.
type Ranking struct {
	Ratings []Rating `json:"ratings"`
	Next    string   `json:"next,omitempty"` // "" on the last page
}

// Vote casts a vote. A denial by the voting limit is a result. It never fails open: an outage
// returns [ErrUnavailable], or [ErrOutcomeUnknown] if the vote may have counted. A vote with a
// Rater or an IdempotencyKey can be repeated after any error.
//
// Of the votes that this process casts for one rater, the last one counts. If a later vote has
// overtaken this one, the result has that vote, and is not Changed.
func (c *Client) Vote(ctx context.Context, b Ballot) (*VoteResult, error) {
	vote, err := b.call()
	if err != nil {
		return nil, err
	}
	if !vote.idempotent {
		return c.sendVote(ctx, vote)
	}
	at := voteTimes.next()
	for corrections := 0; ; corrections++ {
		vote.header.Set(api.HeaderVoteTime, strconv.FormatInt(at, 10))
		vote.usableTime = 0
		result, err := c.sendVote(ctx, vote)
		if corrections == maxTimeCorrections || !voteTimes.adopt(at, vote.usableTime) {
			return result, err
		}
		at = vote.usableTime
	}
}

// maxTimeCorrections allows for a time that is out of range, a stored vote, and a second node.
const maxTimeCorrections = 3

// noteVoteTime remembers the time that a response offers for a vote.
func (c call) noteVoteTime(resp *http.Response) {
	if c.idempotent {
		c.usableTime, _ = strconv.ParseInt(resp.Header.Get(api.HeaderVoteTime), 10, 64)
	}
}

func (c *Client) sendVote(ctx context.Context, vote call) (*VoteResult, error) {
	type countedOrDenied struct {
		Rating
		Result
		Changed bool
	}
	got, err := ask(ctx, c, vote, func(resp *http.Response, got *countedOrDenied) bool {
		if resp.StatusCode == http.StatusTooManyRequests {
			return decided(resp, &got.Result)
		}
		return resp.StatusCode == http.StatusOK && got.Subject != ""
	})
	var denial VoteResult
	var refused *CallError
	switch {
	case errors.As(err, &refused) && refused.Reason != "":
		denial = VoteResult{Reason: refused.Reason, RetryAfterMS: api.NeverMS}
	case err != nil:
		return nil, err
	case got.Subject == "":
		denial = VoteResult{Reason: got.Reason, RetryAfterMS: got.RetryAfterMS}
	default:
		return &VoteResult{Allowed: true, Rating: got.Rating, Changed: got.Changed}, nil
	}
	if vote.inDoubt { // the first attempt may have taken the last token
		return nil, fmt.Errorf("%w: a vote got no response, and its retry was denied", ErrOutcomeUnknown)
	}
	return &denial, nil
}

func (b Ballot) call() (call, error) {
	if err := checkNames(slices.AppendSeq([]string{b.Subject}, maps.Values(b.Keys)), b.Rater); err != nil {
		return call{}, err
	}
	if b.Vote < -1 || b.Vote > 1 {
		return call{}, &CallError{Status: http.StatusBadRequest, Detail: "the vote must be 1, -1, or 0 to withdraw a vote"}
	}
	if !validKey(b.IdempotencyKey) {
		return call{}, invalidKey()
	}
	path := "/v1/ratings/" + strings.ReplaceAll(url.PathEscape(b.Subject), ".", "%2E") // proxies remove the segments . and ..
	fields := map[string]any{"vote": b.Vote, "rater": b.Rater}
	if len(b.Keys) > 0 {
		fields["keys"] = b.Keys
	}
	vote := jsonCall(path, fields)
	vote.once = true
	vote.idempotent = b.Rater != "" || b.IdempotencyKey != ""
	if b.IdempotencyKey != "" {
		vote.header.Set("Idempotency-Key", b.IdempotencyKey)
	}
	if b.ClientAddress.IsValid() {
		vote.header.Set("X-Forwarded-For", b.ClientAddress.WithZone("").String())
	}
	return vote, nil
}

// Ratings reads up to 100 subjects, and returns their ratings in the same order. Unless rater is
// "", each has that rater's Vote.
func (c *Client) Ratings(ctx context.Context, subjects []string, rater string) ([]Rating, error) {
	if err := checkNames(subjects, rater); err != nil {
		return nil, err
	}
	if subjects == nil {
		subjects = []string{}
	}
	got, err := c.readRatings(ctx, jsonCall("/v1/rating-lookup", map[string]any{"subjects": subjects, "rater": rater}))
	if err != nil {
		return nil, err
	}
	return got.Ratings, nil
}

// Ranking reads one page of a ranking.
func (c *Client) Ranking(ctx context.Context, q RankingQuery) (*Ranking, error) {
	query := url.Values{}
	if q.Top != 0 {
		query.Set("top", strconv.Itoa(q.Top))
	}
	for name, value := range map[string]string{"prefix": q.Prefix, "order": q.Order, "after": q.After} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return c.readRatings(ctx, call{method: http.MethodGet, path: "/v1/ranking?" + query.Encode(), failover: true})
}

func (c *Client) readRatings(ctx context.Context, read call) (*Ranking, error) {
	return ask(ctx, c, read, func(resp *http.Response, got *Ranking) bool {
		return resp.StatusCode == http.StatusOK && got.Ratings != nil
	})
}

func jsonCall(path string, fields map[string]any) call {
	body, _ := json.Marshal(fields) // strings and integers cannot fail
	return call{path: path, body: string(body), header: http.Header{"Content-Type": {"application/json"}}, failover: true, progress: new(progress)}
}

// checkNames rejects invalid UTF-8, because JSON would replace it, and so merge different names.
func checkNames(subjects []string, rater string) error {
	invalid := func(name string) bool { return !utf8.ValidString(name) }
	if invalid(rater) || slices.ContainsFunc(subjects, invalid) {
		return &CallError{Status: http.StatusBadRequest, Detail: "subjects, raters and keys must be valid UTF-8"}
	}
	return nil
}
