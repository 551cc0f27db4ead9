package release_test

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// checkEighthRelease opens a fixture of three nodes that were killed while their last changes were
// only in deltas.
func checkEighthRelease(t *testing.T, store string) {
	f, stored := readBilling(t, eighthRelease, store)
	nodes := f.startTrio(t, store)
	for _, n := range nodes {
		checkUsageInDeltas(n)
		checkVotesInDeltas(n)
		checkTombstones(n)
	}

	n := nodes[0]
	expectBodies(t, n, []exchange{
		{"/v1/take/offer/strict-others", `"reason":"rate_limited"`},
		{"/v1/take/quota/retries-quota?cost=100&ttl=1h&idempotency_key=kept", `"again":true`},
		{"/v1/settle/" + stored.Call + "?used=300", `"applied":true`},
		{"/v1/settle/" + stored.Sliding + "?used=100", `"reserved":300`},
		{`/v1/rating-lookup {"subjects":["votes-changed"],"rater":"ann"}`, `"vote":-1`},
		{`/v1/rating-lookup {"subjects":["votes-withdrawn"],"rater":"ann"}`, `"vote":0`},
	})
	awaitUsed(t, n, "budget/reservations-budget", 325)
	awaitUsed(t, n, "recent/sliding-recent", 800)
	expect(t, n, "POST /v1/take/recent/sliding-recent?cost=201", http.StatusTooManyRequests)
}

// startTrio starts three nodes on "kv", "redis" or an archive of their disks, and waits until they
// decide strict limits.
func (f fixture) startTrio(t *testing.T, store string) []*process.Node {
	var nodes []*process.Node
	switch store {
	case "kv":
		nodes = startEmptyCluster(f.kvStarter(t))
	case "redis":
		nodes = startEmptyCluster(f.redisStarter(t))
	default:
		nodes = f.startOnDisks(t, store)
	}
	awaitCoordinator(nodes...)
	return nodes
}

// checkUsageInDeltas checks that takes, credits and resets count once. They are spread over a base
// and two deltas.
func checkUsageInDeltas(n *process.Node) {
	for _, limit := range []string{"quota", "rate", "decade", "budget"} {
		for suffix, used := range map[string]float64{"": 123, "-idle": 55, "-first": 8, "-last": 7, "-credited": 300, "-reset": 4} {
			awaitBucket(n, limit+"/usage-"+limit+suffix, 1000, used)
		}
	}
}

// checkTombstones checks buckets that were evicted before their customers got a slower plan, under
// which a stored copy would not have refilled. Only KV still has the obsolete deltas.
func checkTombstones(n *process.Node) {
	for i := range 6 {
		awaitBucket(n, fmt.Sprint("burst/back-after-eviction-", i), 999, 7)
		awaitBucket(n, fmt.Sprint("burst/tombstones-", i), 999, 0)
		awaitBucket(n, fmt.Sprint("burst/obsolete-deltas-", i), 999, 0)
	}
}

// awaitBucket is like awaitUsed, but also checks the capacity, and allows for a slow refill.
func awaitBucket(n *process.Node, path string, capacity, used float64) {
	n.Eventually(patience, fmt.Sprintf("has used %v of the %v tokens of %s", used, capacity, path), func() bool {
		var is storedBucket
		return n.Get("/v1/buckets/"+path, &is) && is.Capacity == capacity && math.Abs(is.Used-used) < 0.1
	})
}

// checkVotesInDeltas checks new, changed and withdrawn votes, and a cursor that the release has
// returned.
func checkVotesInDeltas(n *process.Node) {
	const afterFirst = "XXLs-QAAAAAAAAADAAAAAAAAAAB2b3Rlcy1uZXc"
	ranking := []rating{{Subject: "votes-new", Up: 3}, {Subject: "votes-changed", Up: 1, Down: 1}}
	sameVotes := func(a, b rating) bool { return a.Subject == b.Subject && a.Up == b.Up && a.Down == b.Down }
	for query, want := range map[string][]rating{"prefix=votes-": ranking, "prefix=votes-&after=" + afterFirst: ranking[1:]} {
		n.Eventually(patience, fmt.Sprintf("ranks %v for %s", want, query), func() bool {
			var is struct{ Ratings []rating }
			return n.Get("/v1/ranking?"+query, &is) && slices.EqualFunc(is.Ratings, want, sameVotes)
		})
	}
}
