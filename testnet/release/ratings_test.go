package release_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// ratingLedger is the test's own count.
type ratingLedger struct {
	votes  map[[2]string]int // by subject and rater
	totals map[string][2]int
}

// newFiles returns random votes and totals for subjects with a prefix, and counts them.
func (l *ratingLedger) newFiles(r *rand.Rand, prefix string) []string {
	votes, totals := "subject,rater,vote\n", "subject,up,down\n"
	for i := range 20 {
		subject := fmt.Sprint(prefix, "-votes-", i)
		for j := range 4 + r.IntN(300) {
			rater, vote := fmt.Sprint("rater-", j), 1-2*r.IntN(2)
			l.votes[[2]string{subject, rater}] = vote
			votes += fmt.Sprintf("%s,%s,%d\n", subject, rater, vote)
		}
		subject = fmt.Sprint(prefix, "-totals-", i)
		l.totals[subject] = [2]int{1 + r.IntN(1e6), r.IntN(10)}
		totals += fmt.Sprintf("%s,%d,%d\n", subject, l.totals[subject][0], l.totals[subject][1])
	}
	return []string{votes, totals}
}

func (l *ratingLedger) await(nodes ...*process.Node) {
	want := maps.Clone(l.totals)
	for at, vote := range l.votes {
		sums := want[at[0]]
		want[at[0]] = [2]int{sums[0] + max(vote, 0), sums[1] + max(-vote, 0)}
	}
	for _, n := range nodes {
		n.Eventually(patience, "has the totals of the ledger", func() bool {
			var page struct {
				Ratings []struct {
					Subject  string
					Up, Down int
				}
			}
			n.Get("/v1/ranking?top=1000", &page)
			got := map[string][2]int{}
			for _, r := range page.Ratings {
				got[r.Subject] = [2]int{r.Up, r.Down}
			}
			return maps.Equal(got, want)
		})
	}
}

// Both sides of a partition import files of their own and common ones. The third node runs the
// last release.
func TestImportedRatingsSurviveAPartitionAndACrash(t *testing.T) {
	tier.Full(t)
	binaries := []string{process.Binary(t), process.Binary(t), released.Binary(t, released.Last)}
	t.Parallel()
	network := process.NewNetwork(t, 3)
	var nodes []*process.Node
	for i, region := range regions {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: region, Binary: binaries[i], Machine: network.Machine(i), Flags: []string{"--insecure"},
			Config: "version: 1\nlimits: [{name: per-user, capacity: 10, window: day}]\napi: {require_token: false}\n"}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip}
		}
		nodes = append(nodes, process.Start(t, o))
	}
	whole(nodes, 1)
	do := func(n *process.Node, request string) {
		t.Helper()
		if response, body, err := ask(n, request); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%.40s: %s %v", request, body, err)
		}
	}
	ledger, r := ratingLedger{map[[2]string]int{}, map[string][2]int{}}, rand.New(rand.NewPCG(1, 1))
	vote := func(n *process.Node, subject, rater string, value int) {
		do(n, fmt.Sprintf(`POST /v1/ratings/%s {"vote":%d,"rater":%q}`, subject, value, rater))
		ledger.votes[[2]string{subject, rater}] = value
	}

	network.Cut(0, 1)
	network.Cut(0, 2)
	common := ledger.newFiles(r, "common")
	vote(nodes[2], "common-votes-0", "rater-0", -ledger.votes[[2]string{"common-votes-0", "rater-0"}])
	vote(nodes[2], "common-votes-1", "rater-0", 0)
	for _, n := range nodes[:2] {
		for _, file := range append(ledger.newFiles(r, n.Node), common...) {
			do(n, "POST /-/ratings "+file)
		}
	}
	vote(nodes[2], "common-totals-0", "rater-1", -1)
	vote(nodes[2], "common-totals-0", "rater-2", -1)
	network.Heal()
	ledger.await(nodes...)

	do(nodes[0], "DELETE /-/votes/rater-1")
	maps.DeleteFunc(ledger.votes, func(at [2]string, _ int) bool { return at[1] == "rater-1" })
	ledger.await(nodes...)
	for _, n := range nodes {
		do(n, "POST /-/snapshot")
	}
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Restart()
	}
	whole(nodes, 1)
	ledger.await(nodes...)
	for _, file := range common {
		do(nodes[1], "POST /-/ratings "+file)
	}
	ledger.await(nodes[1])
}
