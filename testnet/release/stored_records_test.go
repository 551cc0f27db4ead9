package release_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// checkNinthRelease opens a fixture that has reservations and idempotency keys beside their
// buckets, in bases and deltas, and imported ratings.
func checkNinthRelease(t *testing.T, store string) {
	f, stored := readBilling(t, ninthRelease, store)
	nodes := f.startTrio(t, store)
	n := nodes[0]
	for _, limit := range []string{"quota", "rate", "decade", "budget"} {
		key := "records-" + limit
		path := limit + "/" + key
		awaitBucket(n, path, 1000, 387)
		expectBodies(t, n, []exchange{
			{"/v1/take/" + path + "?cost=100&ttl=1h&idempotency_key=old", `"again":true`},
			{"/v1/settle/" + stored.IDs[key+" done"] + "?used=30", `"again":true`},
			{"/v1/settle/" + stored.IDs[key+" old"] + "?used=20", `"reserved":200`},
			{"/v1/settle/" + stored.IDs[key+" first"] + "?used=5", `"reserved":50`},
		})
		for _, member := range nodes {
			awaitBucket(member, path, 1000, 162)
		}
	}
	for i := range 16 { // only one node has saved these settlements, and each estimate must come back once
		expect(t, n, "POST /v1/settle/"+stored.IDs[fmt.Sprint("torn call", i)]+"?used=0", http.StatusOK)
		awaitUsed(t, n, fmt.Sprint("quota/torn-", i), 500)
	}
	checkStoredImports(t, n)
}

// checkStoredImports checks that another import still tells imported votes and totals from votes
// that were cast or withdrawn.
func checkStoredImports(t *testing.T, n *process.Node) {
	for _, want := range []rating{
		{Subject: "imported-votes", Up: 3, Down: 3},
		{Subject: "imported-totals-raised", Up: 51, Down: 3},
		{Subject: "withdrawals-imported", Up: 1},
	} {
		n.Eventually(patience, fmt.Sprint("has the rating ", want), func() bool {
			var is rating
			return n.Get("/v1/ratings/"+want.Subject, &is) && is.Up == want.Up && is.Down == want.Down
		})
	}
	const votes = "/-/ratings rater,subject,vote\n"
	expectBodies(t, n, []exchange{
		{votes + "ann,imported-votes,1\nbob,imported-votes,1", `"superseded":2`},
		{votes + "cem,imported-votes,-1", `"unchanged":1`},
		{votes + "dee,imported-votes,-1", `"changed":1`},
		{votes + "mallory,withdrawals-imported,-1\nhal,withdrawals-imported,1", `"superseded":2`},
	})
	expect(t, n, "POST /-/ratings up,down,subject\n49,3,imported-totals-raised", http.StatusConflict)
}
