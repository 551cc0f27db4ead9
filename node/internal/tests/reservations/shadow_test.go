package reservations

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const shadowLimits = `limits:
  - {name: quota, key: org, capacity: 100, window: month, shadow: true}
  - {name: closed, key: org, capacity: 0, window: month, shadow: true}
  - {name: bucket, key: org, capacity: 100, refill_rate: 1/d, shadow: true}
  - {name: once, key: org, capacity: 2, window: month, strict: true}
groups: {both: [once, quota]}`

// wantUsed checks the whole tokens that a bucket has used, on all nodes, once they have exchanged
// their changes.
func wantUsed(nodes []*harness.Operator, bucket string, used int) {
	nodes[0].T.Helper()
	time.Sleep(time.Second)
	for _, o := range nodes {
		o.Want("GET /v1/buckets/"+bucket, fmt.Sprintf(`"used":(%d|%d\.9\d*),`, used, used-1))
	}
}

func TestShadowQuotaCountsAboveItsCapacity(t *testing.T) {
	harness.Story(t, 3, shadowLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[1]
		a.OK("POST /v1/take/quota/ann?cost=80", "POST /v1/take/quota/ann?cost=30", "POST /v1/take/quota/ann?cost=500", "POST /v1/take/closed/ann?cost=3")
		wantUsed(nodes, "quota/ann", 610)
		wantUsed(nodes, "closed/ann", 3)

		a.OK("POST /v1/take/both/ann", "POST /v1/take/both/ann")
		a.Want("POST /v1/take/both/ann", `"allowed":false`) // a denied request has used nothing
		wantUsed(nodes, "quota/ann", 612)

		id := fixture.IDOf(a.Do("POST /v1/reserve/quota/ann?cost=80", ""))
		id = fixture.IDOf(a.Do("POST /v1/renew/"+id+"?used=10&ttl=60s", ""))
		a.OK("POST /v1/settle/"+id+"?used=20", "POST /v1/reserve/quota/ann?cost=9&ttl=1s")
		time.Sleep(3 * time.Second)
		wantUsed(nodes, "quota/ann", 642)
	})
}

func TestRenewalKeepsTheUsageOfAShadowBucket(t *testing.T) {
	harness.Story(t, 3, shadowLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		for i, renewer := range nodes[:2] { // the owner, and another node
			bucket := fmt.Sprint("bucket/org", i)
			id := fixture.IDOf(nodes[0].Do("POST /v1/reserve/"+bucket+"?cost=80", ""))
			wantUsed(nodes, bucket, 80)
			renew := "POST /v1/renew/" + id + "?used=10&ttl=60s"
			renewer.Do(renew, "")
			id = fixture.IDOf(renewer.Do(renew, "")) // a retry
			wantUsed(nodes, bucket, 80)
			nodes[2].OK("POST /v1/settle/" + id + "?used=50")
			wantUsed(nodes, bucket, 60)
		}
	})
}
