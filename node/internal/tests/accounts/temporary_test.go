package accounts

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	contractLimits = "limits: [{name: monthly, key: org, capacity: 1000, window: month}]"
	contract       = `{"overrides":{"monthly":250000}}`
	boost          = `{"overrides":{"monthly":{"capacity":300000,"for":"1m"}}}`
)

func TestTemporaryOverrideReplacesALongerOneOnlyOnRequest(t *testing.T) {
	harness.Story(t, 1, contractLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=ann "+contract, `PUT /-/plans/org=bob {"overrides":{"monthly":{"capacity":250000,"for":"365d"}}}`)
		a.Want("PUT /-/plans/org=ann?blocked=abuse "+boost, `^409 .*is permanent.*replace=true`)
		a.Want("PUT /-/plans/org=bob "+boost, `^409 .*lasts until`)
		a.Want("POST /-/plans org,monthly\nkim,7\nann,5 for 1m\n", `^409 .*nothing was applied: line 3`)
		a.Want("PUT /-/plans/org=ann?replace=yes "+boost, `^400`)
		a.OK("PUT /-/plans/org=eve "+boost, "PUT /-/plans/org=eve "+boost) // a repeat
		time.Sleep(2 * time.Minute)
		for org, capacity := range map[string]string{"ann": "250000", "bob": "250000", "kim": "1000", "eve": "1000"} {
			a.Want("POST /v1/take/monthly/"+org, `^200 .*"capacity":`+capacity+`,`)
		}
		a.OK("PUT /-/plans/org=ann?replace=true "+boost, "POST /-/plans?replace=true org,monthly\nbob,5 for 1m\n")
		time.Sleep(2 * time.Minute)
		a.Want("GET /v1/buckets/monthly/ann", `"capacity":1000,`)
		a.Want("GET /v1/buckets/monthly/bob", `"capacity":1000,`)
	})
}

func TestShorterBlockLeavesALongerOne(t *testing.T) {
	harness.Story(t, 1, contractLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=ann?blocked=fraud", "PUT /-/plans/org=bob?blocked=fraud&blocked_for=1h", "PUT /-/plans/org=eve?blocked=burst&blocked_for=1m")
		for _, org := range []string{"ann", "bob"} {
			a.Want("PUT /-/plans/org="+org+"?blocked=burst&blocked_for=1m", `^200 .*"blocked":"fraud".*"kept_block":true`)
		}
		a.Want("POST /-/plans org,blocked,blocked_for\neve,fraud,1h\nann,burst,1m\nbob,burst,1m\n", `^200 .*line 3: .*stays \(rows with such a block: 2\)`)
		time.Sleep(2 * time.Minute)
		for _, org := range []string{"ann", "bob", "eve"} {
			a.Want("POST /v1/take/monthly/"+org, "^403")
		}
		a.Want("PUT /-/plans/org=ann?blocked=burst&blocked_for=1m&replace=true", `^200 .*"blocked":"burst"`)
		time.Sleep(2 * time.Minute)
		a.OK("POST /v1/take/monthly/ann")
	})
}

func TestTemporaryValueYieldsToOneThatTheNodeHasMissed(t *testing.T) {
	const block = `PUT /-/plans/org=ann?blocked=burst&blocked_for=1m`
	for name, c := range map[string]struct {
		isHealed        bool
		param           string
		block, override string
	}{
		"just reconnected": {isHealed: true, block: `^200 .*"kept_block":true`, override: "^409"},
		"cut off":          {block: "^503", override: "^503"},
		"confirm=none":     {param: "&confirm=none", block: "^200", override: "^200"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Story(t, 3, contractLimits, func(net *memnet.Network, nodes []*harness.Operator) {
				a, behind := nodes[0], nodes[2]
				cut := func(isCut bool) { harness.Partition(net, isCut, behind.Machine, a.Machine, nodes[1].Machine) }
				cut(true)
				a.OK("PUT /-/plans/org=ann?blocked=fraud " + contract)
				time.Sleep(time.Second)
				cut(!c.isHealed)
				behind.Want(block+c.param, c.block)
				behind.Want("PUT /-/plans/org=ann?"+c.param+" "+boost, c.override)
				cut(false)
				time.Sleep(2 * time.Minute)
				for _, o := range nodes {
					o.Want("GET /-/plans/org=ann", `"blocked":"fraud".*"capacity":250000`)
				}
			})
		})
	}
}
