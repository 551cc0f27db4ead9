package persistence

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// The copies of the guide to a standby cluster stay exact when both clusters have ended and
// forgotten the reservations that were open at the failover.
func TestFailbackAfterALongOutage(t *testing.T) {
	tier.Full(t)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
				playFailbacks(t, fmt.Sprintf("limits: [{name: quota, key: org, capacity: 100000, window: lifetime, strict: %v}]", strict))
			})
		})
	}
}

func playFailbacks(t *testing.T, limits string) {
	startEmpty := func() *harness.Operator {
		nodes, _ := harness.Operators(t, memnet.New(1), 1, limits)
		time.Sleep(5 * time.Second)
		return nodes[0]
	}
	merge := func(from, to *harness.Operator) {
		to.Do("POST /-/restore?merge=true", from.Do("GET /-/backup", ""))
		time.Sleep(5 * time.Second)
	}
	reserve := func(o *harness.Operator) string {
		var reserved struct{ ID string }
		json.Unmarshal([]byte(o.Do("POST /v1/reserve/quota/acme?cost=500&ttl=1m", "")), &reserved)
		return reserved.ID
	}
	primary, standby := startEmpty(), startEmpty()
	defer func() {
		primary.Stop()
		standby.Stop()
	}()
	used := 0.0
	for _, outage := range []time.Duration{7 * time.Minute, 2 * time.Minute, 7 * time.Minute} {
		primary.OK("POST /v1/take/quota/acme?cost=3000")
		onPrimary, onStandby := reserve(primary), reserve(primary)
		reserve(primary) // expires in both clusters
		merge(primary, standby)
		reserve(primary) // is not in the copy
		primary.OK("POST /v1/settle/" + onPrimary + "?used=30")
		standby.OK("POST /v1/settle/" + onStandby + "?used=4")
		time.Sleep(outage)
		standby.WantUsage("org=acme", used+3000+4, 0)

		merge(primary, standby)
		primary.Stop()
		primary = startEmpty()
		merge(standby, primary)
		standby.OK("POST /v1/take/quota/acme?cost=200")
		merge(standby, primary)
		standby.Stop()
		standby = startEmpty()
		used += 3000 + 30 + 4 + 200
		primary.WantUsage("org=acme", used, 0)
	}
}

// A node that is cut off has settlements that it can neither divide nor apply.
func TestRestoreCountsAnUnappliedSettlementOnce(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	limits := fmt.Sprintf(standbyLimits, 1000, true, true, true)
	harness.Story(t, 3, limits, func(net *memnet.Network, primary []*harness.Operator) {
		a := primary[0]
		calls := map[string]struct{ estimate, used float64 }{"less": {4000, 1100}, "fits": {4000, 100}, "more": {1200, 1500}}
		var settlements []string
		for key, c := range calls {
			var reserved struct{ ID string }
			json.Unmarshal([]byte(primary[1].Do(fmt.Sprintf("POST /v1/reserve/call?org=%s&tokens=%v&ttl=1m", key, c.estimate), "")), &reserved)
			settlements = append(settlements, fmt.Sprintf("POST /v1/settle/%s?tokens=%v", reserved.ID, c.used))
		}
		time.Sleep(time.Second)
		harness.Partition(net, true, a.Machine, primary[1].Machine, primary[2].Machine)
		for _, request := range settlements {
			a.Want(request, `"applied":false`)
		}
		first := a.Do("GET /-/backup?partial=true", "")
		harness.Partition(net, false, a.Machine, primary[1].Machine, primary[2].Machine)
		time.Sleep(15 * time.Second)
		second := a.Do("GET /-/backup", "")

		for _, pauses := range [][]time.Duration{{0, 0, 0, 0}, {0, time.Hour}, {time.Hour, 0}} { // in an hour, the records are forgotten
			standby, _ := harness.Operators(a.T, memnet.New(2), 1, limits)
			o := standby[0]
			for i, pause := range pauses {
				harness.RestartAfter(pause, o.Machine)
				restore([]string{first, second}[i%2], o)
				for key, c := range calls {
					got := [...]float64{tokensUsed(o, "allowance", key), tokensUsed(o, "overage", key), tokensUsed(o, "total", key)}
					if want := [...]float64{min(c.used, 1000), max(0, c.used-1000), c.used}; got != want {
						o.T.Errorf("restores after %v: %s has used %v, want %v", pauses[:i+1], key, got, want)
					}
				}
			}
			o.Stop()
		}
	})
}

func TestAResetOfATokenBucketReachesAStandbyThatHasUsedIt(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 100, refill_rate: 1/h}]"
	harness.Story(t, 1, limits, func(_ *memnet.Network, primary []*harness.Operator) {
		standby, machines := harness.Operators(primary[0].T, memnet.New(2), 1, limits)
		defer harness.StopAll(machines...)
		primary[0].OK("POST /v1/take/api/ann?cost=90")
		copyTo(standby[0], primary[0])
		standby[0].OK("POST /v1/take/api/ann?cost=5")
		primary[0].OK("POST /v1/reset/api/ann", "POST /v1/take/api/ann?cost=20")
		for range 2 {
			copyTo(standby[0], primary[0])
			standby[0].WantUsage("org=ann", 25, 0)
		}
	})
}

func TestCopiesWithinOneTickAreOrdered(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 100, window: month}]"
	harness.Story(t, 1, limits, func(_ *memnet.Network, primary []*harness.Operator) {
		standby, machines := harness.Operators(primary[0].T, memnet.New(2), 1, limits)
		defer harness.StopAll(machines...)
		primary[0].OK("POST /v1/take/api/ann?cost=90")
		first := primary[0].Do("GET /-/backup", "")
		primary[0].OK("POST /v1/credit/api/ann?tokens=20")
		second := primary[0].Do("GET /-/backup", "")
		for _, file := range []string{first, second, first} {
			restore(file, standby...)
		}
		standby[0].WantUsage("org=ann", 70, 0)
	})
}
