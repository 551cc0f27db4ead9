package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
)

func TestAnErasedCustomerIsGoneEverywhere(t *testing.T) {
	story(t, 3, `limits:
  - {name: a-quota, key: org, capacity: 100, window: day}
  - {name: pairs, key: [org, user], capacity: 100, refill_rate: 1/d}
plans: {pro: {a-quota: 1000}}`, func(_ *memnet.Network, nodes []*operator) {
		a, b, away := nodes[0], nodes[1], nodes[2]
		for _, org := range []string{"zebra", "stays"} {
			a.ok("POST /v1/take/pairs/"+org+"|ann?cost=5", "POST /v1/reserve/a-quota/"+org+"?cost=5&ttl=1h", "POST /v1/topup/a-quota/"+org+"?tokens=5")
			a.ok("PUT /-/plans/org=" + org + "?plan=pro&blocked=unpaid")
		}
		time.Sleep(15 * time.Second)
		away.stop()
		b.want("POST /-/erase/org=zebra", `{"customer":"org=zebra","unblocked":true,"nodes":2}`)
		away.start()
		time.Sleep(30 * time.Second)
		for _, o := range nodes {
			o.want("GET /v1/usage?org=zebra&user=ann", `"plan":""}.*"used":0,"reserved":0,"remaining":100,"capacity":100,"refill_rate".*"used":0,`)
			o.wantUsage("org=stays", 5, 5)
			found := map[string]bool{}
			filepath.WalkDir(o.life.cfg.DataDir, func(name string, _ os.DirEntry, _ error) error {
				text, _ := os.ReadFile(name)
				for _, org := range []string{"zebra", "stays"} {
					found[org] = found[org] || strings.Contains(string(text), org)
				}
				return nil
			})
			if found["zebra"] || !found["stays"] {
				t.Errorf("%s stores %v", o.life.cfg.Node, found)
			}
		}
		b.ok("POST /-/erase/org=zebra", "POST /v1/take/a-quota/zebra?cost=2", "POST /v1/reserve/a-quota/zebra?cost=1&ttl=1h", "POST /v1/topup/a-quota/zebra?tokens=9")
		time.Sleep(30 * time.Second)
		a.restart()
		for _, o := range nodes {
			o.want("GET /v1/usage?org=zebra", `"used":3,"reserved":1,.*"topped_up":9,`)
		}
	})
}

// In a partition the refill clock stalls on one side, and jumps when the sides meet.
func TestUsageAfterAnErasureSurvivesPartitions(t *testing.T) {
	skipIfShort(t)
	for _, policy := range []string{"quorum", "share", "open"} {
		t.Run(policy, func(t *testing.T) {
			story(t, 3, strings.Replace(dailyPlans, "day}", "day, on_partition: "+policy+"}", 1), func(net *memnet.Network, nodes []*operator) {
				a, b, c := nodes[0], nodes[1], nodes[2]
				a.ok("POST /v1/take/quota/before?cost=7", "POST /v1/take/quota/during?cost=7", "POST /-/erase/org=before", "POST /v1/take/quota/before?cost=300")
				time.Sleep(5 * time.Second)
				part(net, true, c.life, a.life, b.life)
				time.Sleep(30 * time.Second)
				c.ok("POST /-/erase/org=during", "POST /v1/take/quota/during?cost=200")
				time.Sleep(30 * time.Second)
				part(net, false, c.life, a.life, b.life)
				time.Sleep(40 * time.Second)
				for _, o := range nodes {
					o.wantUsage("org=before", 300, 0)
					o.wantUsage("org=during", 200, 0)
				}
			})
		})
	}
}

func TestErasureAfterAConfigChange(t *testing.T) {
	story(t, 3, strings.Replace(dailyPlans, "day}", "day, on_partition: open}", 1), func(net *memnet.Network, nodes []*operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		part(net, true, c.life, a.life, b.life)
		time.Sleep(time.Minute) // the clock of open runs ahead
		part(net, false, c.life, a.life, b.life)
		time.Sleep(20 * time.Second)
		a.ok("POST /v1/topup/quota/ann?tokens=500", "POST /v1/take/quota/ann?cost=300")
		a.reload(2, strings.Replace(dailyPlans, "key: org", "key: user", 1))
		time.Sleep(5 * time.Second)
		a.want("POST /-/erase/user=ann?dry_run=true", "^400.*dry_run")
		a.want("DELETE /-/plans/user=ann?overrides=quota", "^400")
		a.wantUsage("user=ann", 300, 500)
		a.ok("POST /-/erase/user=ann")
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.wantUsage("user=ann", 0, 0)
		}
	})
}

func TestErasureSurvivesACrash(t *testing.T) {
	story(t, 1, dailyPlans, func(_ *memnet.Network, nodes []*operator) {
		a := nodes[0]
		a.ok("POST /v1/take/quota/ann?cost=500", "POST /-/snapshot", "POST /-/erase/org=ann")
		kill(a.life)
		time.Sleep(time.Hour)
		a.start()
		time.Sleep(20 * time.Second)
		a.wantUsage("org=ann", 0, 0)
	})
}

func TestNodeThatMissedAnErasureBringsNoUsageBack(t *testing.T) {
	story(t, 3, dailyPlans, func(_ *memnet.Network, nodes []*operator) {
		a, c := nodes[0], nodes[2]
		a.ok("POST /v1/take/quota/ann?cost=100")
		time.Sleep(time.Second)
		c.stop()
		a.ok("POST /-/erase/org=ann", "POST /v1/take/quota/ann?cost=1")
		time.Sleep(time.Second)
		c.start()
		time.Sleep(3 * time.Second)
		c.ok("POST /v1/take/quota/ann?cost=1")
		time.Sleep(time.Second)
		kill(c.life)
		c.start()
		time.Sleep(10 * time.Second)
		for _, o := range nodes {
			o.wantUsage("org=ann", 2, 0)
		}
	})
}

func TestErasedUsageStaysGoneWhileItsLimitIsRemoved(t *testing.T) {
	const other = "{name: other, key: global, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: month}, " + other, "limits: [" + other
	story(t, 3, with, func(_ *memnet.Network, nodes []*operator) {
		version := 1
		reload := func(yaml string) {
			version++
			for _, o := range nodes {
				o.reload(version, yaml)
			}
		}
		restartWithoutQuota := func(after time.Duration) {
			reload(without)
			time.Sleep(after)
			for _, o := range nodes {
				o.stop()
			}
			time.Sleep(time.Minute)
			startAll(nodes[0].life, nodes[1].life, nodes[2].life)
			time.Sleep(10 * time.Second)
			reload(with)
			time.Sleep(time.Second)
		}
		nodes[2].ok("POST /v1/take/quota/ann?cost=300")
		time.Sleep(time.Second)
		restartWithoutQuota(8 * time.Second)
		nodes[2].ok("POST /-/erase/org=ann")
		nodes[0].ok("POST /v1/charge/quota/ann?cost=1")
		time.Sleep(100 * time.Millisecond)
		restartWithoutQuota(200 * time.Millisecond)
		for _, o := range nodes {
			o.wantUsage("org=ann", 1, 0)
		}
	})
}

// The limit is the only one with the key org, so while it is missing, the node cannot tell which buckets an erasure covers.
func TestErasedUsageStaysGoneWhenItsLimitReturns(t *testing.T) {
	const other = "{name: other, key: global, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: day}, " + other, "limits: [" + other
	returns := func(o *operator) {
		o.reload(3, with)
		o.ok("POST /v1/take/quota/ann?cost=1")
		time.Sleep(20 * time.Second)
		o.wantUsage("org=ann", 1, 0)
	}
	t.Run("from a backup", func(t *testing.T) {
		story(t, 1, with, func(_ *memnet.Network, nodes []*operator) {
			a := nodes[0]
			a.ok("POST /v1/take/quota/ann?cost=300")
			backup := operatorAPIOf(a.life).do("GET /-/backup", "")
			time.Sleep(time.Second)
			a.ok("POST /-/erase/org=ann")
			time.Sleep(20 * time.Second)
			a.reload(2, without)
			operatorAPIOf(a.life).do("POST /-/restore", backup)
			returns(a)
		})
	})
	t.Run("on a node that missed the erasure", func(t *testing.T) {
		story(t, 3, with, func(_ *memnet.Network, nodes []*operator) {
			a, b, away := nodes[0], nodes[1], nodes[2]
			away.ok("POST /v1/take/quota/ann?cost=300")
			time.Sleep(time.Second)
			away.stop()
			a.ok("POST /-/erase/org=ann")
			time.Sleep(20 * time.Second)
			a.reload(2, without)
			b.reload(2, without)
			away.life.cfg = withFile(t, away.life.cfg, accountsFile(2, without))
			away.start()
			time.Sleep(20 * time.Second)
			returns(away)
			a.wantUsage("org=ann", 1, 0)
		})
	})
}

// The erasure precedes the second cluster's refill clock, so only the time of the backup shows that its bucket is erased.
func TestAnOldBackupRestoresNoErasedUsageOfARemovedLimit(t *testing.T) {
	const other = "{name: other, key: org, capacity: 5, refill_rate: 1}]"
	const with, without = "limits: [{name: quota, key: org, capacity: 1000, window: day}, " + other, "limits: [" + other
	bubble(t, func(t *testing.T, net *memnet.Network) {
		nodes, _ := operators(t, net, 1, with)
		source := nodes[0]
		time.Sleep(5 * time.Second)
		source.ok("POST /v1/take/quota/ann?cost=300", "POST /v1/take/quota/bob?cost=200")
		old := operatorAPIOf(source.life).do("GET /-/backup", "")
		time.Sleep(time.Second)
		source.ok("POST /-/erase/org=ann")
		time.Sleep(time.Minute)
		recent := operatorAPIOf(source.life).do("GET /-/backup", "")
		source.stop()

		nodes, _ = operators(t, net, 1, without)
		target := nodes[0]
		defer target.stop()
		time.Sleep(5 * time.Second)
		operatorAPIOf(target.life).do("POST /-/restore", recent)
		operatorAPIOf(target.life).do("POST /-/restore", old)
		target.reload(2, with)
		target.want("GET /v1/usage?org=ann", `"limit":"quota","key":"ann","used":0,`)
		target.want("GET /v1/usage?org=bob", `"limit":"quota","key":"bob","used":200,`)
	})
}
