package limits

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// A node that has not seen an edit must still refund the bucket that holds the estimate, and no other.
func TestAReservationFindsItsBucketWithoutTheHistoryOfEdits(t *testing.T) {
	seeds.SkipSlow(t)
	for _, c := range []struct {
		before, after   string
		level, reverted float64 // 0: not checked
	}{
		{"refill_rate: 1/d", "window: lifetime", 860, 0},
		{"refill_rate: 1/d", "refill_rate: 1/d, on_partition: open", 860, 0},
		{"window: lifetime", "refill_rate: 1/d", 860, 970},
		{"window: day, strict: true", "window: lifetime, strict: true", 860, 970},
		{"window: day", "window: week", 860, 970},
		{"window: day", "window: month", 830, 830}, // the test starts on 1 January, so both windows began at the same moment
	} {
		t.Run(c.before+" to "+c.after, func(t *testing.T) {
			before, after := limitA("capacity: 1000, "+c.before), limitA("capacity: 1000, "+c.after)
			var id, backup string
			settle := func(how string, n *harness.Operator) {
				if c.level != c.reverted {
					n.Want("GET /v1/buckets/a/ann", `"reserved":0,`)
				}
				n.OK("POST /v1/settle/" + id + "?used=30")
				time.Sleep(5 * time.Second)
				n.ExpectLevel(how, "a", "ann", c.level, 0.1)
				n.Reload(3, before)
				if c.reverted != 0 {
					n.ExpectLevel(how+", reverted", "a", "ann", c.reverted, 0)
				}
			}
			harness.Story(t, 1, before, func(_ *memnet.Network, nodes []*harness.Operator) {
				n := nodes[0]
				id = (&editor{Operator: n}).idOf("POST /v1/reserve/a/ann?cost=100&ttl=30m")
				n.Reload(2, after)
				time.Sleep(time.Second)
				n.OK("POST /v1/take/a/ann?cost=140")
				backup = n.Do("GET /-/backup", "")
				n.Stop()
				if err := os.Remove(n.Config.DataFile("limits")); err != nil {
					t.Error(err)
				}
				n.Start()
				settle("restarted", n)
			})
			harness.Story(t, 1, after, func(_ *memnet.Network, nodes []*harness.Operator) {
				time.Sleep(time.Minute)
				nodes[0].Do("POST /-/restore?merge=true", backup)
				settle("restored", nodes[0])
			})
		})
	}
}

func TestAReservationThatEndsWhileItsLimitIsRemovedIsRefunded(t *testing.T) {
	seeds.SkipSlow(t)
	quota := limitA("capacity: 1000, window: lifetime")
	harness.Story(t, 1, quota, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := &editor{Operator: nodes[0]}
		id := n.idOf("POST /v1/reserve/a/ann?cost=100&ttl=30s")
		n.idOf("POST /v1/reserve/a/ann?cost=200&ttl=30s")
		n.Reload(2, limitA("removed"))
		n.OK("POST /v1/settle/" + id + "?used=30")
		time.Sleep(7 * time.Minute)
		n.Reload(3, quota)
		n.ExpectLevel("after the revert", "a", "ann", 970, 0)
		n.Restart()
		time.Sleep(5 * time.Second)
		n.ExpectLevel("after a restart", "a", "ann", 970, 0)
	})
}

func TestARenewalLeavesAnEstimateThatIsSetAside(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const ann = "2001:db8::1"
	for _, c := range []struct{ before, after string }{
		{"window: lifetime", "window: month"},
		{"window: lifetime", "window: minute"},
		{"window: lifetime", "window: 10s"},
		{"window: lifetime", "refill_rate: 1/d"},
		{"window: lifetime", "in_flight: true"},
		{"window: lifetime", "window: lifetime, key: ip"},
		{"window: day", "window: day, time_zone: Asia/Tokyo"},
		{"refill_rate: 1/d", "window: lifetime"},
	} {
		for _, common := range []string{"capacity: 1000, ", "capacity: 1000, strict: true, "} {
			t.Run(common+c.before+" to "+c.after, func(t *testing.T) {
				harness.Story(t, 1, limitA(common+c.before), func(_ *memnet.Network, nodes []*harness.Operator) {
					n := &editor{Operator: nodes[0]}
					open := n.idOf("POST /v1/reserve/a/" + ann + "?cost=500&ttl=10m")
					expired := n.idOf("POST /v1/reserve/a/" + ann + "?cost=100&ttl=10s")
					n.Reload(2, limitA(common+c.after))
					for range 2 {
						time.Sleep(70 * time.Second)
						open = n.idOf("POST /v1/renew/" + open + "?used=1&ttl=10m")
						expired = n.idOf("POST /v1/renew/" + expired + "?used=2&ttl=10m")
					}
					n.Reload(3, limitA(common+c.before))
					time.Sleep(time.Second)
					n.ExpectLevel("reverted", "a", ann, 400, 0.1)
					open = n.idOf("POST /v1/renew/" + open + "?used=20&ttl=10m")
					n.OK("POST /v1/settle/"+open+"?used=300", "POST /v1/settle/"+expired+"?used=50")
					time.Sleep(time.Second)
					n.ExpectLevel("settled", "a", ann, 624, 0.1)
				})
			})
		}
	}
}

func TestARenewalLeavesTheSharesOfAChainThatAreSetAside(t *testing.T) {
	for _, strict := range []string{"false", "true"} {
		chain := func(first, second string) string {
			return "limits: [{name: a, key: user, capacity: 100, then: b, strict: " + strict + ", window: " + first + "}, " +
				"{name: b, key: user, capacity: 1000, strict: " + strict + ", window: " + second + "}]"
		}
		before := chain("lifetime", "lifetime")
		for _, after := range []string{chain("day", "lifetime"), chain("lifetime", "day"), chain("day", "day")} {
			harness.Story(t, 1, before, func(_ *memnet.Network, nodes []*harness.Operator) {
				n := &editor{Operator: nodes[0]}
				id := n.idOf("POST /v1/reserve/a/ann?cost=500&ttl=10m")
				n.Reload(2, after)
				id = n.idOf("POST /v1/renew/" + id + "?used=60&ttl=10m")
				id = n.idOf("POST /v1/renew/" + id + "?used=60&ttl=10m")
				n.Reload(3, before)
				n.OK("POST /v1/settle/" + id + "?used=200")
				time.Sleep(time.Second)
				n.Want("GET /v1/buckets/a/ann", `"used":100,`)
				n.Want("GET /v1/buckets/b/ann", `"used":220,`)
			})
		}
	}
}

func TestARenewalMovesToTheNextDayOfItsTimeZone(t *testing.T) {
	harness.LongStory(t)
	harness.Story(t, 1, limitA("capacity: 1000, window: day, time_zone: Atlantic/Azores"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := &editor{Operator: nodes[0]}
		id := n.idOf("POST /v1/reserve/a/ann?cost=500&ttl=1h") // it is 23:00 in the limit's time zone
		time.Sleep(61 * time.Minute)
		n.idOf("POST /v1/renew/" + id + "?used=100&ttl=10m")
		n.ExpectLevel("after midnight", "a", "ann", 600, 0)
	})
}

func TestATokenBucketThatIsSetAsideGetsItsRefund(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	const ann, bob, eve = "2001:db8::1", "2001:db8::2", "2001:db8::3"
	for _, edit := range []string{"refill_rate: 1/d, key: ip", "refill_rate: 1/d, on_partition: open", "window: lifetime", "in_flight: true", "removed"} {
		for _, strict := range []string{"", "strict: true, "} {
			before, after := limitA(strict+"capacity: 1000, refill_rate: 1/d"), limitA("capacity: 1000, "+edit)
			if edit == "removed" {
				after = limitA(edit)
			} else if !strings.Contains(edit, "on_partition") {
				after = limitA(strict + "capacity: 1000, " + edit)
			}
			t.Run(strict+edit, func(t *testing.T) {
				harness.Story(t, 3, before, func(_ *memnet.Network, nodes []*harness.Operator) {
					n := &editor{Operator: nodes[1]}
					n.OK("POST /v1/take/a/" + ann + "?cost=7")
					settled := n.idOf("POST /v1/reserve/a/" + ann + "?cost=100&ttl=30s")
					n.idOf("POST /v1/reserve/a/" + bob + "?cost=200&ttl=30s") // this reservation expires, which leaves bob without usage
					cleared := n.idOf("POST /v1/reserve/a/" + eve + "?cost=300&ttl=30s")
					time.Sleep(time.Second)
					n.OK("POST /v1/reset/a/"+eve, "POST /v1/take/a/"+eve+"?cost=50")
					time.Sleep(time.Second)
					n.Reload(2, after)
					time.Sleep(time.Second)
					nodes[2].OK("POST /v1/settle/"+settled+"?used=30", "POST /v1/settle/"+cleared+"?used=0")
					time.Sleep(time.Minute)
					if edit == "removed" { // an expired reservation is kept for a while in case its limit returns
						time.Sleep(6 * time.Minute)
					}
					for _, o := range nodes {
						o.Reload(2, after)
						o.Restart()
						time.Sleep(10 * time.Second)
					}
					n.Reload(3, before)
					time.Sleep(3 * time.Second)
					for _, o := range nodes {
						for key, level := range map[string]float64{ann: 963, bob: 1000, eve: 950} {
							o.ExpectLevel("after the revert", "a", key, level, 0.1)
						}
					}
				})
			})
		}
	}
}
