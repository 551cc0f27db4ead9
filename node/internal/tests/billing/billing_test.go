// Package billing tests payments and usage of strict quotas, with and without a leader.
package billing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestMain(m *testing.M) { harness.Main(m) }

const quotas = `
limits:
  - {name: monthly, key: org, capacity: 500, window: lifetime, strict: true, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime, strict: true}
  - {name: meter, key: org, capacity: 1000, window: lifetime, strict: true}
  - {name: plain, key: org, capacity: 1000, window: 3650d}
plans: {pro: {meter: unlimited}}
`

// cluster is three nodes that are 80 ms apart.
type cluster struct {
	net                 *memnet.Network
	all                 []*harness.Operator
	leader, next, third *harness.Operator
}

func withCluster(t *testing.T, yaml string, play func(c *cluster)) {
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		time.Sleep(5 * time.Second)
		for _, o := range nodes {
			o.OK("GET /healthz") // creates the operator's server, which is not safe to do concurrently
		}
		i := max(0, slices.IndexFunc(nodes, func(o *harness.Operator) bool { return o.Node.Strict().Coordinates() }))
		play(&cluster{net, nodes, nodes[i], nodes[(i+1)%3], nodes[(i+2)%3]})
	})
}

func (c *cluster) isolate(one *harness.Operator, cut bool) {
	for _, o := range c.all {
		if o != one {
			harness.Partition(c.net, cut, one.Machine, o.Machine)
		}
	}
}

// wantEverywhere checks a bucket on all nodes, after they have exchanged their data.
func (c *cluster) wantEverywhere(bucket, pattern string) {
	c.leader.T.Helper()
	time.Sleep(40 * time.Second)
	for _, o := range c.all {
		o.Want("GET /v1/buckets/"+bucket, pattern)
	}
}

func TestTheNextTakeSeesATopUpAndItsRevocation(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		for i, o := range c.all {
			other, bucket := c.all[(i+1)%3], fmt.Sprint("credits/org", i)
			other.Want("POST /v1/take/"+bucket, "^429")
			o.Want("DELETE /v1/topup/"+bucket+"?id=pay", "^404")
			o.Want("POST /v1/topup/"+bucket+"?tokens=10", `^200 .*"remaining":10,.*"again":false.*"nodes":3`, "pay")
			other.OK("POST /v1/take/" + bucket)
			o.OK("DELETE /v1/topup/" + bucket + "?id=pay")
			other.Want("POST /v1/take/"+bucket, "^429")
			other.Want("POST /v1/topup/"+bucket+"?tokens=10", `"again":true.*"revoked":true`, "pay")
			o.Want("POST /v1/topup/"+bucket+"?tokens=5", `"idempotent":false.*"debt_paid":1`)
		}
	})
}

func TestOneOfSimultaneousTopUpsWithAnIDWins(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		responses := make([]string, 6)
		var all sync.WaitGroup
		for i := range responses {
			all.Go(func() { responses[i] = c.all[i%3].Send(fmt.Sprint("POST /v1/topup/credits/ann?tokens=", 1+i%2), "pay") })
		}
		all.Wait()
		got := strings.Join(responses, "")
		if strings.Count(got, `"again":false`) != 1 || strings.Count(got, `"again":true`) != 2 || strings.Count(got, "409 ") != 3 {
			t.Errorf("want one first response, two repeats and three conflicts:\n%s", got)
		}
	})
}

func TestALostPacketDoesNotMakeATopUpARepeat(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.net.Default(memnet.Link{Delay: time.Millisecond, Loss: 0.1})
		for i := range 60 {
			c.next.Want("POST /v1/topup/credits/ann?tokens=1", `"again":false|^503`, fmt.Sprint(i))
		}
	})
}

func TestATopUpWithoutALeaderChangesNothing(t *testing.T) {
	for i := range 3 {
		withCluster(t, quotas, func(c *cluster) {
			o := c.all[i]
			o.Want("POST /v1/topup/credits/ann?tokens=10", "^200", "first")
			c.isolate(o, true)
			o.Want("POST /v1/topup/credits/ann?tokens=100", "^503", "second")
			time.Sleep(10 * time.Second)
			o.Want("DELETE /v1/topup/credits/ann?id=first", "^503 .*nothing was changed")
			o.Want("GET /v1/buckets/credits/ann", `"tokens":10,`)
			o.Want("POST /v1/topup/plain/ann?tokens=100&confirm=none", `^200 .*"nodes":1`)
			c.isolate(o, false)
			c.wantEverywhere("credits/ann", `"tokens":10,`)
		})
	}
}

func TestATopUpIsRelayedAroundABrokenLink(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.net.Cut(c.third.Addr, c.leader.Addr)
		time.Sleep(15 * time.Second)
		c.third.Want("POST /v1/topup/credits/ann?tokens=10", `^200 .*"remaining":10,`, "pay")
		c.leader.OK("POST /v1/take/credits/ann?cost=10")
	})
}

func TestARestoreCommitsItsTopUps(t *testing.T) {
	var backup string
	harness.Story(t, 1, quotas, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/topup/credits/ann?tokens=10")
		backup = nodes[0].Do("GET /-/backup", "")
	})
	withCluster(t, quotas, func(c *cluster) {
		c.third.Do("POST /-/restore?merge=true", backup)
		c.leader.OK("POST /v1/take/credits/ann?cost=10")
	})
}

func TestConfirmIsMajorityOrTheNameOfAnAmount(t *testing.T) {
	const yaml = "limits: [{name: a, key: org, capacity: 1, window: day, counts: confirm}]"
	harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/topup/a/ann?confirm=5", "PUT /-/plans/org=ann?blocked=x&confirm=majority")
		nodes[0].Want("PUT /-/plans/org=ann?blocked=x&confirm=all", "^400 .*majority")
		nodes[0].Want("DELETE /-/plans/org=ann?confirm=true", "^400 .*majority")
	})
}

func TestUsageThatCannotBeDeniedSaysWhetherItIsApplied(t *testing.T) {
	const batch = `"takes":[{"limit":"meter","key":"ann","cost":7}]}`
	for _, request := range []string{
		"POST /v1/charge/meter/ann?cost=7", "POST /v1/charge/meter/ann?cost=7&idempotency_key=KEY",
		"POST /v1/take/meter/ann?cost=7", "POST /v1/take/meter/ann?cost=7&idempotency_key=KEY",
		`POST /v1/take {` + batch, `POST /v1/take {"atomic":true,` + batch,
	} {
		withCluster(t, quotas, func(c *cluster) {
			send := func(key, want string) { c.third.Want(strings.ReplaceAll(request, "KEY", key), "^200 .*"+want) }
			c.leader.OK("PUT /-/plans/org=ann?plan=pro")
			send("a", `"applied":true`)
			time.AfterFunc(60*time.Millisecond, func() { c.isolate(c.third, true) }) // after the request has reached the leader
			send("b", `"applied":`)
			time.Sleep(10 * time.Second)
			send("c", `"applied":false`)
			c.third.Want("GET /v1/buckets/meter/ann", `"used":21,`)
			time.Sleep(time.Second)
			c.third.Crash()
			c.isolate(c.third, false)
			c.third.Start()
			c.wantEverywhere("meter/ann", `"used":21,`)
		})
	}
}

func TestOtherResponsesLackApplied(t *testing.T) {
	harness.Story(t, 1, quotas, func(_ *memnet.Network, nodes []*harness.Operator) {
		for _, request := range []string{"take/meter/ann", "take/plain/ann", "charge/plain/ann?cost=1", "charge/plain/ann?cost=1&idempotency_key=k"} {
			if got := nodes[0].Want("POST /v1/"+request, "^200"); strings.Contains(got, "applied") {
				t.Errorf("%s: %s", request, got)
			}
		}
	})
}

func TestReadsDivideAnUnpaidChargeAlongItsChain(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		const charge = "POST /v1/charge/monthly/ann?cost=700&idempotency_key=k"
		c.leader.OK("POST /v1/topup/credits/ann?tokens=1000")
		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		c.third.Want(charge, `"used":700,"remaining":800,"debt":0,.*"again":false,"applied":false`)
		c.third.Want(charge, `"used":700,.*"again":true,"applied":false`)
		c.third.Want("GET /v1/buckets/monthly/ann", `"tokens":0,"used":500,`)
		c.third.Want("GET /v1/buckets/credits/ann", `"tokens":800,"used":200,`)
		c.next.Want(charge, `"applied":true`)
		c.isolate(c.third, false)
		c.wantEverywhere("credits/ann", `"tokens":800,"used":200,`)
		c.third.Want(charge, `"again":true,"applied":true`)
	})
}

func TestAnExportListsKeysWithOnlyUnpaidUsage(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.leader.OK("POST /v1/take/meter/bob?cost=1", "POST /v1/topup/credits/kim?tokens=1000")
		time.Sleep(time.Second)
		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		for _, charge := range []string{"meter/ann?cost=7", "meter/bob?cost=7", "monthly/eve?cost=700", "monthly/kim?cost=600", "monthly/joe?cost=5"} {
			c.third.Want("POST /v1/charge/"+charge+"&idempotency_key=k", `"applied":false`)
		}
		wantExports := func(query string) {
			for limit, want := range map[string]string{"meter": "ann=7 bob=8", "monthly": "eve=500 joe=5 kim=500", "credits": "eve=200 kim=100"} {
				var page api.UsagePage
				if err := json.Unmarshal([]byte(c.third.Do("GET /-/usage?limit="+limit+query, "")), &page); err != nil {
					t.Fatal(err)
				}
				var rows []string
				for _, row := range page.Usage {
					rows = append(rows, fmt.Sprint(row.Key, "=", row.Used))
				}
				slices.Sort(rows)
				if got := strings.Join(rows, " "); got != want {
					t.Errorf("%s: got %q, want %q", limit, got, want)
				}
			}
		}
		wantExports("&partial=true")
		c.isolate(c.third, false)
		time.Sleep(40 * time.Second)
		wantExports("")
	})
}

func TestAnExportOmitsRunningCalls(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: calls, key: org, capacity: 2, in_flight: true, strict: true}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/reserve/calls/ann")
		nodes[0].Want("GET /-/usage?limit=calls", `"usage":\[\]`)
	})
}

func TestReadsAddTheExcessOfAnUnpaidSettlement(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		id := strings.Split(c.third.Do("POST /v1/reserve/meter/ann?cost=100&ttl=5m", ""), `"`)[3]
		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		c.third.Want("POST /v1/settle/"+id+"?used=1200", `"applied":false`)
		c.third.Want("GET /v1/buckets/meter/ann", `"tokens":0,"used":1200,.*"debt":200`)
		c.isolate(c.third, false)
		c.wantEverywhere("meter/ann", `"used":1200,`)
	})
}
