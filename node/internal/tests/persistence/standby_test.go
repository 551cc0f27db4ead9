package persistence

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

// The copies of the guide to a standby cluster stay exact when both clusters have ended and forgotten the reservations that were open at the failover.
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
