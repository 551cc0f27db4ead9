package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// Under overload, every node spends the same refill before it hears from the others, and the
// resulting debt keeps the cluster at the rate. If a shadow limit dropped that debt at each merge,
// it would report far fewer denials than the enforced limit makes.
func TestShadowBucketPredictsDenialsUnderOverload(t *testing.T) {
	const limits = `limits:
  - {name: enforced, capacity: 100, refill_rate: 100/s}
  - {name: shadow, capacity: 100, refill_rate: 100/s, shadow: true}`
	harness.Story(t, 3, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		denied := map[string]int{}
		for range 3000 {
			time.Sleep(10 * time.Millisecond)
			for _, o := range nodes {
				for _, name := range []string{"enforced", "shadow"} {
					denied[name] += denials(o, name)
				}
			}
		}
		enforced, shadow := denied["enforced"], denied["shadow"]
		if enforced == 0 || shadow < enforced*95/100 || shadow > enforced*105/100 {
			t.Errorf("the shadow limit reports %d denials, and the enforced limit makes %d", shadow, enforced)
		}
	})
}

// denials takes a token, and returns 1 if the limit has denied that or would have.
func denials(o *harness.Operator, limit string) int {
	d, err := o.Node.Take(limit, "ann", 1)
	if err != nil {
		o.T.Fatal(err)
	}
	if d.Allowed && !d.Untaken {
		return 0
	}
	return 1
}
