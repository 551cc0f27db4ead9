package persistence

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestARestoreThatWasNotStoredCanBeRepeated(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		source := harness.NewOperator(harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0])
		source.OK("POST /v1/charge/daily/acme?cost=30", "POST /v1/topup/daily/acme?tokens=5")
		restore := "POST /-/restore " + source.Do("GET /-/backup", "")
		source.OK("POST /v1/charge/daily/acme?cost=1")
		another := "POST /-/restore " + source.Do("GET /-/backup", "")
		source.Stop()

		store := fixture.NewSharedStore(t)
		target := harness.NewOperator(harness.StartCluster(t, net, 1, func(c *config.Config) {
			fixture.WithBillingLimits(t, c)
			c.Cluster = "other"
			c.Stores = &config.Stores{Primary: store}
		})[0])
		defer target.Stop()
		store.Err.Store(&persist.Error{Store: "kv", Op: "put", Kind: persist.Unknown, Err: syscall.ENOSPC})
		for range 2 {
			target.Want(restore, "^503 .*safe to repeat")
		}
		store.Err.Store(nil)
		time.Sleep(time.Minute)
		if values, err := store.List(t.Context(), ""); len(values) == 0 {
			t.Errorf("the periodic snapshots have not resumed after the restore (%v)", err)
		}
		target.Want(another, "^409 .*add --merge")
		target.Want(restore, `^200 .*"stored":true`)
		target.WantUsage("org=acme", 30, 5)
		target.Want(restore, "^409 .*add --merge")
	})
}

func TestARestoreNamesWhatTheConfigLeavesWithoutEffect(t *testing.T) {
	const (
		used    = "{name: used, key: org, capacity: 100, window: month}"
		credits = "{name: credits, key: org, capacity: 0}"
		custom  = "{name: custom, key: org, capacity: 5, refill_rate: 1}"
		plans   = "\nplans: {pro: {used: 500}}"
		all     = "limits: [" + used + "," + credits + "," + custom + "]"
	)
	var backup string
	harness.Story(t, 1, all+plans, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/used/acme", "POST /v1/topup/credits/acme?tokens=5", `PUT /-/plans/org=acme {"plan":"pro","overrides":{"custom":9}}`)
		backup = nodes[0].Do("GET /-/backup", "")
	})
	for yaml, want := range map[string]string{
		all + plans:                      `"dropped":0}`,
		all:                              `"unknown_limits":\["plan pro"\]`,
		"limits: [" + used + "]" + plans: `"unknown_limits":\["credits","custom"\]`,
		strings.Replace(all, "month", "lifetime", 1) + plans: `"unknown_limits":\["used"\]`,
	} {
		harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
			nodes[0].Want("POST /-/restore "+backup, "^200 .*"+want)
			nodes[0].Reload(2, all+plans)
			nodes[0].Want("POST /-/restore?merge=true "+backup, `^200 .*"dropped":0}`)
			nodes[0].Want("GET /v1/buckets/used/acme", `"tokens":499,`)
			nodes[0].Want("GET /v1/buckets/credits/acme", `"tokens":5,`)
		})
	}
}

func TestARestoreNamesTheKeyOfABlockThatNoLimitHas(t *testing.T) {
	const limits = "limits: [{name: logins, key: user, capacity: 5, refill_rate: 1}]"
	var backup string
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK(`PUT /-/plans/user=eve {"blocked":"fraud"}`)
		backup = nodes[0].Do("GET /-/backup", "")
	})
	harness.Story(t, 1, strings.Replace(limits, "user", "org", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].Want("POST /-/restore "+backup, `^200 .*"unknown_limits":\["key user"\]`)
	})
}
