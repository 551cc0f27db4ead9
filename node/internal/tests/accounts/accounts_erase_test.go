package accounts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAnErasedCustomerIsGoneEverywhere(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, `limits:
  - {name: a-quota, key: org, capacity: 100, window: day}
  - {name: pairs, key: [org, user], capacity: 100, refill_rate: 1/d}
plans: {pro: {a-quota: 1000}}`, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b, away := nodes[0], nodes[1], nodes[2]
		for _, org := range []string{"zebra", "stays"} {
			a.OK("POST /v1/take/pairs/"+org+"|ann?cost=5", "POST /v1/reserve/a-quota/"+org+"?cost=5&ttl=1h", "POST /v1/topup/a-quota/"+org+"?tokens=5")
			a.OK("PUT /-/plans/org=" + org + "?plan=pro&blocked=unpaid")
		}
		time.Sleep(15 * time.Second)
		away.Stop()
		b.Want("POST /-/erase/org=zebra", `{"customer":"org=zebra","unblocked":true,"nodes":2}`)
		away.Start()
		time.Sleep(30 * time.Second)
		for _, o := range nodes {
			o.Want("GET /v1/usage?org=zebra&user=ann", `"plan":""}.*"used":0,"reserved":0,"remaining":100,"capacity":100,"refill_rate".*"used":0,`)
			o.WantUsage("org=stays", 5, 5)
			found := map[string]bool{}
			filepath.WalkDir(o.Machine.Config.DataDir, func(name string, _ os.DirEntry, _ error) error {
				text, _ := os.ReadFile(name)
				for _, org := range []string{"zebra", "stays"} {
					found[org] = found[org] || strings.Contains(string(text), org)
				}
				return nil
			})
			if found["zebra"] || !found["stays"] {
				t.Errorf("%s stores %v", o.Machine.Config.Node, found)
			}
		}
		b.OK("POST /-/erase/org=zebra", "POST /v1/take/a-quota/zebra?cost=2", "POST /v1/reserve/a-quota/zebra?cost=1&ttl=1h", "POST /v1/topup/a-quota/zebra?tokens=9")
		time.Sleep(30 * time.Second)
		a.Restart()
		for _, o := range nodes {
			o.Want("GET /v1/usage?org=zebra", `"used":3,"reserved":1,.*"topped_up":9,`)
		}
	})
}

// In a partition the refill clock stalls on one side, and jumps when the sides meet.
func TestUsageAfterAnErasureSurvivesPartitions(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, policy := range []string{"quorum", "share", "open"} {
		t.Run(policy, func(t *testing.T) {
			harness.Story(t, 3, strings.Replace(fixture.DailyPlans, "day}", "day, on_partition: "+policy+"}", 1), func(net *memnet.Network, nodes []*harness.Operator) {
				a, b, c := nodes[0], nodes[1], nodes[2]
				a.OK("POST /v1/take/quota/before?cost=7", "POST /v1/take/quota/during?cost=7", "POST /-/erase/org=before", "POST /v1/take/quota/before?cost=300")
				time.Sleep(5 * time.Second)
				harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
				time.Sleep(30 * time.Second)
				c.OK("POST /-/erase/org=during?confirm=none", "POST /v1/take/quota/during?cost=200")
				time.Sleep(30 * time.Second)
				harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
				time.Sleep(40 * time.Second)
				for _, o := range nodes {
					o.WantUsage("org=before", 300, 0)
					o.WantUsage("org=during", 200, 0)
				}
			})
		})
	}
}

func TestErasureAfterAConfigChange(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, strings.Replace(fixture.DailyPlans, "day}", "day, on_partition: open}", 1), func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
		time.Sleep(time.Minute) // the refill clock of the policy open runs ahead meanwhile
		harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
		time.Sleep(20 * time.Second)
		a.OK("POST /v1/topup/quota/ann?tokens=500", "POST /v1/take/quota/ann?cost=300")
		a.Reload(2, strings.Replace(fixture.DailyPlans, "key: org", "key: {header: X-Org}", 1))
		time.Sleep(5 * time.Second)
		a.Want("POST /-/erase/X-Org=ann?dry_run=true", "^400.*dry_run")
		a.Want("DELETE /-/plans/X-Org=ann?overrides=quota", "^400")
		a.WantUsage("X-Org=ann", 300, 500)
		a.OK("POST /-/erase/X-Org=ann")
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.WantUsage("X-Org=ann", 0, 0)
		}
	})
}

func TestErasureSurvivesACrash(t *testing.T) {
	harness.Story(t, 1, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/quota/ann?cost=500", "POST /-/snapshot", "POST /-/erase/org=ann")
		harness.Kill(a.Machine)
		time.Sleep(time.Hour)
		a.Start()
		time.Sleep(20 * time.Second)
		a.WantUsage("org=ann", 0, 0)
	})
}

func TestNodeThatMissedAnErasureBringsNoUsageBack(t *testing.T) {
	harness.Story(t, 3, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, c := nodes[0], nodes[2]
		a.OK("POST /v1/take/quota/ann?cost=100")
		time.Sleep(time.Second)
		c.Stop()
		a.OK("POST /-/erase/org=ann", "POST /v1/take/quota/ann?cost=1")
		time.Sleep(time.Second)
		c.Start()
		time.Sleep(3 * time.Second)
		c.OK("POST /v1/take/quota/ann?cost=1")
		time.Sleep(time.Second)
		harness.Kill(c.Machine)
		c.Start()
		time.Sleep(10 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 2, 0)
		}
	})
}

func TestErasedUsageStaysGoneWhileItsLimitIsRemoved(t *testing.T) {
	seeds.SkipSlow(t)
	const other = "{name: other, key: global, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: month}, " + other, "limits: [" + other
	harness.Story(t, 3, with, func(_ *memnet.Network, nodes []*harness.Operator) {
		version := 1
		reload := func(yaml string) {
			version++
			for _, o := range nodes {
				o.Reload(version, yaml)
			}
		}
		restartWithoutQuota := func(after time.Duration) {
			reload(without)
			time.Sleep(after)
			for _, o := range nodes {
				o.Stop()
			}
			time.Sleep(time.Minute)
			harness.StartAll(nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(10 * time.Second)
			reload(with)
			time.Sleep(time.Second)
		}
		nodes[2].OK("POST /v1/take/quota/ann?cost=300")
		time.Sleep(time.Second)
		restartWithoutQuota(8 * time.Second)
		nodes[2].OK("POST /-/erase/org=ann")
		nodes[0].OK("POST /v1/charge/quota/ann?cost=1")
		time.Sleep(100 * time.Millisecond)
		restartWithoutQuota(200 * time.Millisecond)
		for _, o := range nodes {
			o.WantUsage("org=ann", 1, 0)
		}
	})
}

// The limit is the only one with the key org, so while it is missing, the node cannot tell which
// buckets an erasure covers.
func TestErasedUsageStaysGoneWhenItsLimitReturns(t *testing.T) {
	seeds.SkipSlow(t)
	const other = "{name: other, key: global, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: day}, " + other, "limits: [" + other
	returns := func(o *harness.Operator) {
		o.Reload(3, with)
		o.OK("POST /v1/take/quota/ann?cost=1")
		time.Sleep(20 * time.Second)
		o.WantUsage("org=ann", 1, 0)
	}
	t.Run("from a backup", func(t *testing.T) {
		harness.Story(t, 1, with, func(_ *memnet.Network, nodes []*harness.Operator) {
			a := nodes[0]
			a.OK("POST /v1/take/quota/ann?cost=300")
			backup := harness.NewOperator(a.Machine).Do("GET /-/backup", "")
			time.Sleep(time.Second)
			a.OK("POST /-/erase/org=ann")
			time.Sleep(20 * time.Second)
			a.Reload(2, without)
			harness.NewOperator(a.Machine).Do("POST /-/restore?merge=true", backup)
			returns(a)
		})
	})
	t.Run("on a node that missed the erasure", func(t *testing.T) {
		harness.Story(t, 3, with, func(_ *memnet.Network, nodes []*harness.Operator) {
			a, b, away := nodes[0], nodes[1], nodes[2]
			away.OK("POST /v1/take/quota/ann?cost=300")
			time.Sleep(time.Second)
			away.Stop()
			a.OK("POST /-/erase/org=ann")
			time.Sleep(20 * time.Second)
			a.Reload(2, without)
			b.Reload(2, without)
			away.Machine.Config = fixture.WithFile(t, away.Machine.Config, harness.AccountsFile(2, without))
			away.Start()
			time.Sleep(20 * time.Second)
			returns(away)
			a.WantUsage("org=ann", 1, 0)
		})
	})
}

// The erasure happened before the second cluster's refill clock started, so that clock cannot date
// it. Only the backup's time of day shows that its bucket is older than the erasure.
func TestAnOldBackupRestoresNoErasedUsageOfARemovedLimit(t *testing.T) {
	const other = "{name: other, key: org, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: day}, " + other, "limits: [" + other
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		nodes, _ := harness.Operators(t, net, 1, with)
		source := nodes[0]
		time.Sleep(5 * time.Second)
		source.OK("POST /v1/take/quota/ann?cost=300", "POST /v1/take/quota/bob?cost=200")
		old := harness.NewOperator(source.Machine).Do("GET /-/backup", "")
		time.Sleep(time.Second)
		source.OK("POST /-/erase/org=ann")
		time.Sleep(time.Minute)
		recent := harness.NewOperator(source.Machine).Do("GET /-/backup", "")
		source.Stop()

		nodes, _ = harness.Operators(t, net, 1, without)
		target := nodes[0]
		defer target.Stop()
		time.Sleep(5 * time.Second)
		harness.NewOperator(target.Machine).Do("POST /-/restore?merge=true", recent)
		harness.NewOperator(target.Machine).Do("POST /-/restore?merge=true", old)
		target.Reload(2, with)
		target.Want("GET /v1/usage?org=ann", `"limit":"quota","key":"ann","used":0,`)
		target.Want("GET /v1/usage?org=bob", `"limit":"quota","key":"bob","used":200,`)
	})
}

func TestErasureRemovesTheDataFromWhenCallersSizedTheLimit(t *testing.T) {
	const limits = "limits: [{name: a, key: org, capacity: 10, refill_rate: 1/h%s}]"
	harness.Story(t, 1, fmt.Sprintf(limits, ", sized_by: caller"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		r, err := n.Node.Reserve("a", "annabel", 1, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		n.Reload(2, fmt.Sprintf(limits, ""))
		time.Sleep(2 * time.Second)
		n.OK("POST /-/erase/org=annabel")
		time.Sleep(5 * time.Second)
		n.Want("POST /v1/settle/"+r.ID+"?used=1", "^410.*erasure")
		if strings.Contains(n.Do("GET /-/backup", ""), "annabel") {
			t.Error("the backup has the customer's name")
		}
	})
}

func TestAnErasureDuringAKeyEditCoversReservations(t *testing.T) {
	const limits = "limits: [{name: calls, key: %s, capacity: 1, in_flight: true}, {name: other, key: org, capacity: 5, refill_rate: 1}]"
	for i := range 4 {
		edited, restart := []string{"user", "[org, user]"}[i%2], i >= 2
		t.Run(fmt.Sprint(edited, restart), func(t *testing.T) {
			harness.Story(t, 1, fmt.Sprintf(limits, "org"), func(_ *memnet.Network, nodes []*harness.Operator) {
				a := nodes[0]
				time.Sleep(5 * time.Second)
				id := fixture.IDOf(a.Do("POST /v1/reserve/calls?org=annabel&ttl=10m", ""))
				a.OK("POST /v1/reserve/calls?org=bob&ttl=10m")
				a.Reload(2, fmt.Sprintf(limits, edited))
				if restart {
					a.Restart()
				}
				a.OK("POST /-/erase/org=annabel")
				if backup := a.Do("GET /-/backup", ""); !restart && strings.Contains(backup, "annabel") {
					t.Error("the backup has the customer's name")
				}
				a.Reload(3, fmt.Sprintf(limits, "org"))
				time.Sleep(10 * time.Second)
				a.Want("POST /v1/reserve/calls?org=annabel", "^200")
				a.Want("POST /v1/reserve/calls?org=bob", "^429")
				a.Want("POST /v1/settle/"+id+"?used=1", "^410")
			})
		})
	}
}
