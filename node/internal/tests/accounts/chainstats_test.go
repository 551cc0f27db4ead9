package accounts

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const trialThenPlan = `
limits:
  - {name: trial, key: org, capacity: 100, window: lifetime, then: monthly}
  - {name: monthly, key: org, capacity: 0, window: month, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime}
plans: {pro: {monthly: 1000}}`

func TestAChainIsEmptyOnlyIfAllOfItIs(t *testing.T) {
	harness.Story(t, 1, trialThenPlan, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		wantSeries := func(all ...string) {
			t.Helper()
			for _, series := range all {
				if !strings.Contains(a.Server().Page(), "\nopenclaw_token_bucket_"+series+"\n") {
					t.Errorf("the metrics lack %s", series)
				}
			}
		}
		wantSeries(`spendable_tokens{bucket="trial"} 100`)

		a.OK("POST /v1/take/trial/unpaid?cost=100")
		wantSeries(`spendable_tokens{bucket="trial"} 0`, `exhausted_keys{bucket="trial"} 1`)

		a.OK("PUT /-/plans/org=unused?plan=pro", "POST /v1/take/trial/unused?cost=100") // has no bucket in monthly
		a.OK("PUT /-/plans/org=paying?plan=pro", "POST /v1/take/trial/paying?cost=150")
		a.OK("PUT /-/plans/org=spent?plan=pro", "POST /v1/take/trial/spent?cost=1100")
		a.OK("POST /v1/charge/credits/debtor?cost=5") // has no bucket in trial
		wantSeries(`spendable_tokens{bucket="trial"} 2050`, `exhausted_keys{bucket="trial"} 2`)
		wantSeries(`current_tokens{bucket="trial"} 0`, `dry_keys{bucket="trial"} 4`)
		if strings.Contains(a.Server().Page(), `exhausted_keys{bucket="credits"}`) {
			t.Error("an empty part of a chain counts as exhausted")
		}

		a.Want("POST /v1/take/trial/unpaid", "^429")
		a.Want("GET /v1/stats", `"name":"trial"[^}]*"denied":1,"chain_live":5,"chain_dry":2`)
	})
}
