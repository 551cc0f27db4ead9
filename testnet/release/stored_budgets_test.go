package release_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/process"
)

// clockVariable makes the test binary run a node instead of tests. Its value is the offset of that
// node's clock, as a duration.
const clockVariable = "RELEASE_TEST_CLOCK"

// runNodeWithClock runs a node with the flags that package process passes. The program itself has
// no way to set its clock.
func runNodeWithClock(offset string) error {
	flags := map[string]string{}
	for pair := range slices.Chunk(os.Args[1:], 2) {
		flags[pair[0]] = pair[1]
	}
	c, _, err := config.Read(flags["--config"])
	if err != nil {
		return err
	}
	c.Node, c.Region, c.DataDir, c.Join = flags["--node"], flags["--region"], flags["--data-dir"], strings.Fields(flags["--join"])
	c.Voters = cmp.Or(c.Voters, config.UnknownVoters)
	c.HTTP, c.GRPC, c.Gossip = flags["--http"], flags["--grpc"], flags["--gossip"]
	if c.MetricsPort, err = strconv.Atoi(flags["--metrics-port"]); err != nil {
		return err
	}
	if c.WallAhead, err = time.ParseDuration(offset); err != nil {
		return err
	}
	c.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	n, err := node.New(c)
	if err != nil {
		return err
	}
	return n.Run(context.Background())
}

type storedBucket struct {
	Capacity, Tokens, Used, Reserved, Debt float64
	ResetsAt                               time.Time `json:"resets_at"`
}

// near reports whether two buckets are equal, allowing for the refill of the slow rate limits
// during a test.
func (b storedBucket) near(o storedBucket) bool {
	return b.Capacity == o.Capacity && b.Reserved == o.Reserved && b.ResetsAt.Equal(o.ResetsAt) &&
		max(math.Abs(b.Tokens-o.Tokens), math.Abs(b.Used-o.Used), math.Abs(b.Debt-o.Debt)) < 0.01
}

type storedCustomer struct{ Plan, Blocked string }

// storedBudgets is what the nodes of a release answered before they stopped. Its fixtures have
// plans, blocks, top-ups, debts, reservations of groups, and every kind of limit.
type storedBudgets struct {
	Fixtures map[string]struct {
		Made          time.Time
		Open, Renewed string // IDs of unsettled reservations of the group chat

		// From the third release on:
		LongWindow  string `json:"long_window"`  // replaces LONG_WINDOW in the config
		OlderBackup []byte `json:"older_backup"` // taken before the customer org=erased was erased
	}
	Buckets   map[string]storedBucket // by path below /v1/buckets/
	Used      map[string]float64      // tokens used, by the same path
	Customers map[string]storedCustomer
	Votes     map[string][2]int // up and down, by subject
}

// readBudgets returns a fixture, and the answers that its nodes gave. The clock is set to the given
// duration after the fixture was stored, so results do not depend on today's date.
func readBudgets(t *testing.T, release, store string, age time.Duration) (fixture, *storedBudgets) {
	f, want := fixture{release: release}, &storedBudgets{}
	f.readJSON(t, "answers.json", want)
	stored := want.Fixtures[store]
	f.limits = strings.ReplaceAll(readFile(t, f.path("config.template")), "LONG_WINDOW", stored.LongWindow)
	f.clock = stored.Made.Add(age)
	return f, want
}

func checkSecondRelease(t *testing.T, store string, age time.Duration) {
	f, want := readBudgets(t, secondRelease, store, age)
	want.check(t, f, store)
}

// check opens a store, compares each node's answers and settles the open reservations. It returns
// the running nodes.
func (want *storedBudgets) check(t *testing.T, f fixture, store string) []*process.Node {
	stored := want.Fixtures[store]
	expired := f.clock.Sub(stored.Made) > time.Hour
	if expired { // after so long, only lifetime quotas without reservations still have their stored usage
		maps.DeleteFunc(want.Buckets, func(_ string, b storedBucket) bool { return b.ResetsAt.Before(f.clock) || b.Reserved > 0 })
		maps.DeleteFunc(want.Used, func(path string, _ float64) bool { return !strings.HasPrefix(path, "life/user-") })
	}
	nodes := f.open(t, store)
	for _, n := range nodes {
		want.compare(t, n)
	}
	if expired {
		return nodes
	}
	n := nodes[0]
	for org, r := range map[string]struct {
		id   string
		used float64
	}{"open": {stored.Open, 1000}, "renewed": {stored.Renewed, 1230}} {
		expect(t, n, fmt.Sprintf("POST /v1/settle/%s?tokens=1000&usd_micros=1", r.id), http.StatusOK)
		n.Eventually(patience, "applies the settlement of "+org, func() bool {
			return n.Tokens("tokens", org) == 100000-r.used && n.Tokens("gpu", org) == 4
		})
	}
	return nodes
}

func (want *storedBudgets) compare(t *testing.T, n *process.Node) {
	for path, was := range want.Buckets {
		var is storedBucket
		if !n.Get("/v1/buckets/"+path, &is) || !is.near(was) {
			t.Errorf("%s: %s is %+v, want %+v", n.Node, path, is, was)
		}
	}
	for path, was := range want.Used {
		var is storedBucket
		if !n.Get("/v1/buckets/"+path, &is) || math.Abs(is.Used-was) > 0.01 {
			t.Errorf("%s: %v tokens of %s are used, want %v", n.Node, is.Used, path, was)
		}
	}
	var list struct {
		Customers []struct{ Customer, Plan, Blocked string }
		Ratings   []rating
	}
	if !n.Get("/-/plans?partial=true", &list) || !n.Get("/v1/ratings?top=100", &list) {
		t.Errorf("%s does not list its customers and ratings", n.Node)
	}
	customers, votes := map[string]storedCustomer{}, map[string][2]int{}
	for _, c := range list.Customers {
		customers[c.Customer] = storedCustomer{c.Plan, c.Blocked}
	}
	for _, r := range list.Ratings {
		votes[r.Subject] = [2]int{r.Up, r.Down}
	}
	if !maps.Equal(customers, want.Customers) {
		t.Errorf("%s: the customers are\n%v, want\n%v", n.Node, customers, want.Customers)
	}
	if !maps.Equal(votes, want.Votes) {
		t.Errorf("%s: the votes are\n%v, want\n%v", n.Node, votes, want.Votes)
	}
	expect(t, n, "POST /v1/take/quota?org=org-10", http.StatusForbidden)
	expect(t, n, `POST /v1/ratings/spam-0 {"vote":1,"rater":"bot"}`, http.StatusGone)
}
