package limits

import (
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestRatesMayHaveAnExponent(t *testing.T) {
	const limits = `limits:
  - {name: api, key: org, capacity: 1E+02, refill_rate: 1.25E+01}
  - {name: sized, key: user, capacity: 100, refill_rate: 100, sized_by: caller}
plans: {pro: {api: {refill_rate: 2.25E+01}}}`
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK(`PUT /-/plans/org=plan {"plan":"pro"}`,
			`PUT /-/plans/org=json {"overrides":{"api":{"refill_rate":3.25E+01}}}`,
			"POST /-/plans org,api.refill_rate\ncsv,4.25E+01",
			"POST /-/plans org;api.refill_rate\ncomma;5,25E+01",
			"POST /v1/take/sized/ann?capacity=50&refill_rate=1.25E%2B01")
		for org, rate := range map[string]string{"default": "12.5", "plan": "22.5", "json": "32.5", "csv": "42.5", "comma": "52.5"} {
			o.Want("GET /v1/usage?org="+org, `"refill_rate":`+rate)
		}
	})
}
