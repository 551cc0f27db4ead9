package accounts

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// If the store kept its copy of the evicted bucket, the next start would refill that copy at the
// customer's new rate.
func TestEvictedBucketDoesNotReturnAfterDowngradeAndCrash(t *testing.T) {
	const file = "limits: [{name: a, key: org, capacity: 20, refill_rate: 1/h, max_buckets: 1}]\nplans: {pro: {a: {refill_rate: 30/m}}}"
	harness.Story(t, 1, file, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("PUT /-/plans/org=acme?plan=pro", "POST /v1/take/a/acme?cost=10")
		time.Sleep(2 * time.Minute)
		n.OK("DELETE /-/plans/org=acme")
		time.Sleep(time.Minute)
		harness.Kill(n.Machine)
		n.Start()
		n.WantUsage("org=acme", 0, 0)
	})
}
