package accounts

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const signupLimits = `limits: [{name: quota, key: org, capacity: 100, window: 3650d, lockout: 1h, %s}]
plans: {pro: {quota: 200}}`

// firstSignup leaves data of every type. Its reservation expires after 20 s.
func firstSignup(o *harness.Operator, org string) {
	o.Want("POST /v1/topup/quota/"+org+"?tokens=900", "^200", "welcome")
	o.OK("PUT /-/plans/org="+org+"?plan=pro", "DELETE /v1/topup/quota/"+org+"?id=welcome", "POST /v1/take/quota/"+org+"?cost=9", "POST /v1/reset/quota/"+org,
		"POST /v1/take/quota/"+org+"?cost=150", "POST /v1/reserve/quota/"+org+"?cost=30&ttl=20s")
	o.Want("POST /v1/take/quota/"+org+"?cost=100", "^429")
	o.Do("PUT /-/plans/org="+org, `{"blocked":"unpaid","overrides":{"quota":300}}`)
}

func secondSignup(o *harness.Operator, org string) {
	o.OK("POST /-/erase/org=" + org)
	o.Want("POST /v1/topup/quota/"+org+"?tokens=500", "^200", "welcome")
	o.OK("POST /v1/take/quota/" + org + "?cost=7")
}

func wantSecondSignup(o *harness.Operator, org string) {
	o.Want("GET /v1/usage?org="+org, `"plan":""}.*"used":7,"reserved":0,"remaining":593,"capacity":100,"topped_up":500,.*"allowed":true`)
}

func TestAReturningNodeLeavesASecondSignupAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	orgs := []string{"ann", "bob", "cat", "dan"}
	for _, setting := range []string{"on_partition: quorum", "on_partition: open", "strict: true"} {
		for _, absence := range []string{"stop", "crash", "partition"} {
			t.Run(setting+"/"+absence, func(t *testing.T) {
				harness.Story(t, 3, fmt.Sprintf(signupLimits, setting), func(net *memnet.Network, nodes []*harness.Operator) {
					a, b, away := nodes[0], nodes[1], nodes[2]
					time.Sleep(5 * time.Second)
					for _, org := range orgs {
						firstSignup(away, org)
					}
					time.Sleep(time.Second)
					back := away.Start
					switch absence {
					case "stop":
						away.Stop()
					case "crash":
						harness.Kill(away.Machine)
					default:
						harness.Partition(net, true, away.Machine, a.Machine, b.Machine)
						back = func() { harness.Partition(net, false, away.Machine, a.Machine, b.Machine) }
					}
					time.Sleep(8 * time.Second)
					for _, org := range orgs {
						secondSignup(a, org)
					}
					time.Sleep(30 * time.Second)
					back()
					time.Sleep(30 * time.Second)
					for _, o := range nodes {
						for _, org := range orgs {
							wantSecondSignup(o, org)
						}
					}
				})
			})
		}
	}
}

func TestBackupsFromBothSidesOfAnErasureRestoreInAnyOrder(t *testing.T) {
	seeds.SkipSlow(t)
	for _, setting := range []string{"on_partition: quorum", "strict: true"} {
		t.Run(setting, func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				start := func() *harness.Operator {
					nodes, _ := harness.Operators(t, net, 1, fmt.Sprintf(signupLimits, setting))
					time.Sleep(5 * time.Second)
					return nodes[0]
				}
				source := start()
				firstSignup(source, "ann")
				first := source.Do("GET /-/backup", "")
				secondSignup(source, "ann")
				second := source.Do("GET /-/backup", "")
				source.Stop()
				for _, order := range [][]string{{first, second}, {second, first}, {first, second, first, second}, {second, first, second}} {
					target := start()
					for _, backup := range order {
						target.Do("POST /-/restore?merge=true", backup)
						time.Sleep(time.Second)
					}
					time.Sleep(30 * time.Second)
					wantSecondSignup(target, "ann")
					target.Stop()
				}
			})
		})
	}
}
