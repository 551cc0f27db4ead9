package client_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

func TestTheFakeServesRatings(t *testing.T) {
	fake, ctx := new(client.Fake), t.Context()
	c := twoNodes(t, fake.RoundTrip)
	ballot := client.Ballot{Subject: "a/b", Vote: -1, Rater: "ann"}
	if got, err := c.Vote(ctx, ballot); err != nil || !got.Allowed || got.Rating.Down != 1 {
		t.Errorf("a vote: %+v, %v", got, err)
	}
	if call := fake.Calls()[0]; call.Operation != "vote" || call.Key != "a/b" || call.Params.Encode() != "rater=ann&vote=-1" {
		t.Errorf("the call is %+v", call)
	}
	for _, reason := range []api.Reason{api.ReasonRateLimited, api.ReasonBlocked} {
		fake.Deny(reason, time.Second)
		if got, err := c.Vote(ctx, ballot); err != nil || got.Allowed || got.Reason != reason || got.RetryAfterMS < 1000 {
			t.Errorf("%s: %+v, %v", reason, got, err)
		}
	}
	if got, err := c.Ratings(ctx, []string{"a", "b"}, ""); err != nil || len(got) != 2 || got[1].Subject != "b" {
		t.Errorf("ratings: %+v, %v", got, err)
	}
	if got, err := c.Ranking(ctx, client.RankingQuery{}); err != nil || len(got.Ratings) != 0 {
		t.Errorf("a ranking: %+v, %v", got, err)
	}
	fake.Fail()
	if _, err := c.Vote(ctx, ballot); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("an outage: %v", err)
	}
}

func TestAnInvalidBallotIsRejected(t *testing.T) {
	c := twoNodes(t, new(client.Fake).RoundTrip)
	for _, b := range []client.Ballot{{Subject: "a", Vote: 5}, {Subject: "a", Rater: "\xff"}, {Subject: "a", IdempotencyKey: "a\nb"}} {
		if _, err := c.Vote(t.Context(), b); !errors.As(err, new(*client.CallError)) {
			t.Errorf("%+v: %v", b, err)
		}
	}
}
