package accounts

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const binaryLimits = `limits:
  - {name: one, key: user, capacity: 10, window: day}
  - {name: pair, key: [org, user], capacity: 10, window: day}`

const latin1Name = "m\xfcller"

func TestAKeyThatIsNotUTF8IsNamedByItsHash(t *testing.T) {
	harness.Story(t, 1, binaryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, hash := nodes[0], hashOf(latin1Name)
		a.MustTake("one", latin1Name, 3)
		a.MustTake("pair", "acme|"+latin1Name, 4)
		a.OK("POST /v1/take/one?user=m%FCller")
		a.Want("GET /-/usage?limit=one", `"key":"`+hash+`","used":4`)
		a.Want("GET /-/usage?limit=pair", `"key":"acme\|`+hash+`","used":4`)
		a.OK("POST /v1/reset/one/"+hash, "POST /v1/reset/pair/acme|"+hash, "POST /v1/topup/one?tokens=5&user="+hash)
		a.MustTake("one", latin1Name, 15)
		a.MustTake("pair", "acme|"+latin1Name, 10)
		a.OK("POST /v1/reset/pair/acme|"+hash, "PUT /-/plans/user="+hash+"?blocked=unpaid")
		if d, _ := a.Take("pair", "acme|"+latin1Name, 1); !d.Blocked {
			t.Errorf("the block does not apply: %+v", d)
		}
	})
}

// Stored data may have buckets whose keys are not UTF-8.
func TestAStoredKeyThatIsNotUTF8StaysReachable(t *testing.T) {
	const printed = "hex:6dfc6c6c6572"
	for _, calls := range [][]string{
		{"POST /v1/reset/one/" + printed, "POST /v1/reset/pair/acme|" + printed},
		{"POST /v1/reset/one?user=" + printed, "POST /v1/reset/pair?org=acme&user=" + printed},
		{"POST /-/erase/user=" + printed},
		{"POST /-/erase/user=" + hashOf(latin1Name)},
	} {
		harness.Story(t, 1, binaryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
			a := nodes[0]
			for name, bucket := range map[string]string{"one": latin1Name, "pair": "acme|" + latin1Name} {
				a.Draw([]limiter.Ask{{Key: bucket, Decision: limiter.Decision{Limit: a.Find(name), Cost: 3}}})
			}
			a.Restart()
			a.Want("GET /-/usage?limit=one", `"key":"`+printed+`","used":3`)
			a.Want("GET /-/usage?limit=pair", `"key":"acme\|`+printed+`","used":3`)
			a.OK(calls...)
			for _, name := range []string{"one", "pair"} {
				if got := a.Send("GET /-/usage?limit=" + name); strings.Contains(got, printed) {
					t.Errorf("after %q: %s", calls, got)
				}
			}
			a.OK("POST /v1/topup/one/" + printed + "?tokens=5")
			a.MustTake("one", latin1Name, 15)
		})
	}
}
