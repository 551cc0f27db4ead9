package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestRatingsAnswerAsDocumented(t *testing.T) {
	const latte, mocha = "POST /v1/ratings/coffee%2Flatte", "POST /v1/ratings/coffee%2Fmocha"
	const up = `{"subject":"coffee/latte","up":1,"down":0,"votes":1,"score":1,"wilson_lower_bound":0.206549314`
	const down = `{"subject":"coffee/mocha","up":0,"down":1,"votes":1,"score":-1,"wilson_lower_bound":0`
	const none = `{"subject":"coffee/latte","up":0,"down":0,"votes":0,"score":0,"wilson_lower_bound":0`
	n := harness.StartNode(t, fixture.Config(t))
	for _, c := range []struct{ call, body, want string }{
		{"GET /v1/ratings/coffee%2Flatte", "", none + `}`},
		{"GET /v1/ratings", "", `{"ratings":[]}`},
		{latte, `{"vote":1,"rater":"alice"}`, up + `,"vote":1,"changed":true}`},
		{latte, `{"vote":1,"rater":"alice"}`, up + `,"vote":1,"changed":false}`},
		{mocha, `{"vote":-1}`, down + `,"vote":-1,"changed":true}`},
		{"GET /v1/ratings?top=1", "", `{"ratings":[` + up + `}]}`},
		{"GET /v1/ratings?prefix=coffee/m&top=1000", "", `{"ratings":[` + down + `}]}`},
		{latte, `{"vote":0,"rater":"alice"}`, none + `,"vote":0,"changed":true}`},
	} {
		method, path, _ := strings.Cut(c.call, " ")
		if a := n.Call(t, method, path, c.body); a.StatusCode != 200 || a.Text != c.want+"\n" {
			t.Errorf("%s %s: %s\n got %s\nwant %s", c.call, c.body, a.Status, a.Text, c.want)
		}
	}
	for range 2 { // a retry with its key counts once
		n.Call(t, "POST", "/v1/ratings/tea", `{"vote":1}`, "Idempotency-Key", `"7f3a"`)
	}
	if a := n.Call(t, "GET", "/v1/ratings/tea", ""); !strings.Contains(a.Text, `"up":1,`) {
		t.Error(a.Text)
	}
	n.Scrape(t, `ratings_subjects 3`, `ratings_votes 2`,
		`ratings_requests_total{result="counted"} 4`, `ratings_requests_total{result="unchanged"} 2`,
		`ratings_requests_total{result="limited"} 0`, `ratings_refused_votes_total{reason="clock"} 0`)
}

// Every vote takes one token from its rater or, for an anonymous vote, from the client's address.
// If the bucket is empty, the response is that of a denied take, and the vote is not recorded.
func TestAVoteTakesAToken(t *testing.T) {
	n := take100(t)
	n.Call(t, "POST", "/v1/take/per-user/alice?cost=98", "")
	for i, want := range []int{200, 200, 429} {
		a := n.Call(t, "POST", "/v1/ratings/latte", fmt.Sprintf(`{"vote":%d,"rater":"alice"}`, 1-i))
		if left := fmt.Sprintf(`"per-user";a=%d;w=`, max(0, 1-i)); a.StatusCode != want || !strings.HasPrefix(a.Header.Get("RateLimit"), left) {
			t.Errorf("vote %d: %s %v %s", i, a.Status, a.Header, a.Text)
		}
		if want == 429 && (a.Header.Get("Retry-After") == "" || !strings.HasPrefix(a.Text, `{"allowed":false,"limit":"per-user","key":"alice",`)) {
			t.Errorf("%v %s", a.Header, a.Text)
		}
	}
	if a := n.Call(t, "GET", "/v1/ratings/latte", ""); !strings.Contains(a.Text, `"up":0,"down":0,`) {
		t.Errorf("after a refused vote: %s", a.Text)
	}
	n.Call(t, "POST", "/v1/ratings/latte", `{"vote":1}`)
	if a := n.Call(t, "GET", "/v1/buckets/per-user/127.0.0.1", ""); !strings.Contains(a.Text, `"tokens":99,`) {
		t.Errorf("the bucket of the address: %s", a.Text)
	}
}

func TestRefusedRatingsSayWhatToDo(t *testing.T) {
	n, long := take100(t), strings.Repeat("x", 256)
	const post = "POST /v1/ratings/latte"
	refuses(t, n,
		refusal{post, `{"vote":2,"rater":"a"}`, 400, "expected 1, -1, or 0 to withdraw a vote"},
		refusal{post, `{"vote":1.5}`, 400, "invalid JSON"},
		refusal{post, `{"rater":"a"}`, 400, "the vote is missing"},
		refusal{post, `{"vote":1,"voter":"a"}`, 400, `unknown field "voter"`},
		refusal{post, `{"vote":1}{}`, 400, "unexpected data after"},
		refusal{post, "{\"vote\":1,\"rater\":\"\xff\"}", 400, "not valid UTF-8"},
		refusal{post, `{"vote":0}`, 400, "Idempotency-Key"},
		refusal{post, `{"vote":1,"rater":"` + long + `"}`, 400, "invalid rater (256 bytes)"},
		refusal{post, strings.Repeat(" ", 1<<20+1), 413, "larger than 1 MiB"},
		refusal{"POST /v1/ratings/", `{"vote":1}`, 400, "invalid subject (0 bytes)"},
		refusal{"POST /v1/ratings/" + long, `{"vote":1}`, 400, "invalid subject (256 bytes)"},
		refusal{"GET /v1/ratings/" + long, "", 400, "invalid subject (256 bytes)"},
		refusal{"GET /v1/ratings/a/b", "", 400, "encode it as %2F"},
		refusal{"GET /v1/ratings/%ff", "", 400, "percent-encoded UTF-8"},
		refusal{"GET /v1/ratings?top=0", "", 400, "from 1 to 1000"},
		refusal{"GET /v1/ratings?top=1001", "", 400, "from 1 to 1000"},
		refusal{"GET /v1/ratings?top=ten", "", 400, "from 1 to 1000"},
		refusal{"PUT /v1/ratings/latte", "", 405, "supports DELETE, GET, HEAD, POST"},
		refusal{"POST /v1/ratings", "", 405, "supports DELETE, GET, HEAD"},
	)
	if a := n.Call(t, "GET", "/v1/ratings", ""); a.Text != "{\"ratings\":[]}\n" {
		t.Error(a.Text)
	}
	c := fixture.Config(t)
	c.RatingsLimit = "raters"
	refuses(t, harness.StartNode(t, c), refusal{post, `{"vote":1,"rater":"alice"}`, 404, "set ratings.limit in the config"})
}
