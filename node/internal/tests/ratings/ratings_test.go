// Package ratings tests the Rating API on whole nodes.
package ratings

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestMain(m *testing.M) { harness.Main(m) }

const limits = `limits:
- {name: per-user, capacity: 1000000, window: day}
- {name: lower, key: {header: X-User, lowercase: true}, capacity: 1, window: day}
`

func TestAPageShowsItsReadersVotes(t *testing.T) {
	harness.Story(t, 2, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK(`POST /v1/ratings/a {"vote":1,"rater":"ann"}`, `POST /v1/ratings/b%2Fc {"vote":-1,"rater":"ann"}`, `POST /v1/ratings/d {"vote":1,"rater":"ann"}`,
			`POST /v1/ratings/d {"vote":0,"rater":"ann"}`, `POST /v1/ratings/d {"vote":1,"rater":"bob"}`, `POST /v1/ratings/gone {"vote":1,"rater":"ann"}`,
			"DELETE /v1/ratings/gone")
		time.Sleep(time.Second)
		nodes[0].Restart()
		for _, o := range nodes {
			var got struct {
				Ratings []struct {
					Subject        string
					Up, Down, Vote int
				}
			}
			body := o.Do("POST /v1/rating-lookup", `{"subjects":["d","b/c","new","gone","a","d"],"rater":"ann"}`)
			const want = "[{d 1 0 0} {b/c 0 1 -1} {new 0 0 0} {gone 0 0 0} {a 1 0 1} {d 1 0 0}]"
			if err := json.Unmarshal([]byte(body), &got); err != nil || fmt.Sprint(got.Ratings) != want {
				t.Errorf("got %s, want %s: %v", body, want, err)
			}
			o.Want(`POST /v1/rating-lookup {"subjects":["a"]}`, `"wilson_lower_bound":0.206549314}]`)
			// Nothing stays of an earlier call.
			o.Want(`POST /v1/rating-lookup {"subjects":["new"]}`, `"subject":"new","up":0,"down":0`)
			o.Want(`POST /v1/rating-lookup {"subjects":["a","d"]}`, `"subject":"d"`)
			o.Want(`POST /v1/rating-lookup {"subjects":["a",null]}`, `invalid subject`)
			o.Want(`POST /v1/rating-lookup {}`, `send the subjects in the body`)
			o.Want(`POST /v1/rating-lookup {"subjects":[]}`, `"ratings":\[\]`)
		}
	})
}

func TestTheVotingLimitChangesOnReload(t *testing.T) {
	c := fixture.WithFile(t, fixture.Config(t), limits)
	c.RatingsLimit = "per-user"
	c.File = filepath.Join(t.TempDir(), "edge.yaml")
	write := func(text string) {
		if err := os.WriteFile(c.File, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(limits)
	n := harness.StartNode(t, c)
	post := func(path, body, want string) {
		t.Helper()
		if got := n.Call(t, "POST", path, body, "Authorization", fixture.OperatorBearer(t, &c)); !regexp.MustCompile(want).MatchString(got.Text) {
			t.Errorf("%s %s: got %s, want %s", path, body, got.Text, want)
		}
	}
	const vote = `{"vote":1,"rater":"ANN"}`
	post("/v1/ratings/old", `{"vote":-1,"rater":"Ann"}`, `"changed":true`)

	write(limits + "ratings: {limit: lower}")
	post("/-/reload", "", `"reloaded":true`)
	post("/v1/ratings/new", vote, `"changed":true`)
	post("/v1/ratings/new", vote, `"allowed":false,"limit":"lower"`)
	post("/v1/rating-lookup", `{"subjects":["old","new"],"rater":"Ann"}`, `"vote":-1}.*"vote":1}`)

	write(limits)
	post("/-/reload", "", `"reloaded":true`)
	post("/v1/ratings/next", vote, `"changed":true`)
}

func TestPagingReturnsEachOf100000SubjectsOnce(t *testing.T) {
	seeds.SkipSlow(t)
	const subjects = 100_000
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		for i := range subjects * 3 / 2 {
			if _, err := nodes[0].Rate(rating.Ballot{Subject: fmt.Sprint("s", i%subjects), Vote: 1 - i%3/2*2, Payer: "all"}); err != nil {
				t.Fatal(err)
			}
		}
		for _, order := range []string{"best", "worst", "disliked"} {
			seen, after := map[string]bool{}, ""
			for range subjects / 1000 {
				var page struct {
					Ratings []struct{ Subject string }
					Next    string
				}
				err := json.Unmarshal([]byte(nodes[0].Do("GET /v1/ranking?top=1000&order="+order+"&after="+after, "")), &page)
				if err != nil || len(page.Ratings) != 1000 {
					t.Fatalf("a page of %d: %v", len(page.Ratings), err)
				}
				for _, r := range page.Ratings {
					seen[r.Subject] = true
				}
				after = page.Next
			}
			if len(seen) != subjects || after != "" {
				t.Errorf("%s first: %d subjects, and then the cursor %q", order, len(seen), after)
			}
		}
	})
}

func TestBadReadsAreRejected(t *testing.T) {
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		const lookup = "POST /v1/rating-lookup"
		list := func(n int) string { return ` {"subjects":[` + strings.Repeat(`"a",`, n-1) + `"a"]}` }
		for _, c := range [][2]string{
			{lookup + list(100), "^200 "},
			{lookup + list(101), "^400 .*at most 100"},
			{lookup + ` {"subjects":[]}`, `^200 +{"ratings":\[\]}`},
			{lookup + ` {}`, "^400 "},
			{lookup + ` {"subjects":[""]}`, "^400 .*invalid subject"},
			{lookup + "?rater=ann" + list(1), "^400 .*no query"},
			{"GET /v1/ranking?order=asc", "^400 .*best or worst"},
			{"GET /v1/ranking?offset=10", "^400 .*unknown or repeated"},
			{"GET /v1/ranking?after=latte", "^400 .*invalid cursor"},
			{"GET /v1/ranking?top=1001", "^400 .*1 to 1000"},
		} {
			nodes[0].Want(c[0], c[1])
		}
	})
}

func TestARatersVotesNeedTheTokenOfVoting(t *testing.T) {
	const writer, reader = "the-token-of-the-backend", "the-token-of-a-dashboard"
	t.Setenv("WRITER", writer)
	t.Setenv("READER", reader)
	c := fixture.Config(t)
	c.APITokenEnv, c.APIReadTokenEnv = "WRITER", "READER"
	n := harness.StartNode(t, c)
	for _, test := range []struct {
		token, rater string
		want         int
	}{{"wrong", "", 401}, {reader, "", 200}, {reader, "ann", 401}, {writer, "ann", 200}} {
		got := n.Call(t, "POST", "/v1/rating-lookup", `{"subjects":["a"],"rater":"`+test.rater+`"}`, "Authorization", "Bearer "+test.token)
		if got.StatusCode != test.want {
			t.Errorf("%+v: %s %s", test, got.Status, got.Text)
		}
	}
}

func TestTheLastVoteWinsEvenIfItsNodeSawNoChange(t *testing.T) {
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		for i, vote := range []int{1, -1, 1} {
			nodes[i%2].Want(fmt.Sprintf(`POST /v1/ratings/a {"vote":%d,"rater":"ann"}`, vote), fmt.Sprintf(`"changed":%t`, i < 2))
			time.Sleep(time.Second)
		}
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(30 * time.Second)
		for _, o := range nodes {
			o.Want("GET /v1/ratings/a", `"up":1,"down":0`)
		}
	})
}
