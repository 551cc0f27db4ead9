package reservations

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestRequestOfAnUnlimitedReservationCountsWithoutALeader(t *testing.T) {
	const yaml = `limits:
  - {name: requests, key: org, capacity: unlimited, window: lifetime, strict: true}
  - {name: tokens, key: org, capacity: unlimited, window: lifetime, strict: true, counts: tokens}
groups: {chat: [requests, tokens]}`
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(5 * time.Second)
		nodes[2].OK("POST /v1/reserve/chat?org=ann&tokens=100")
		net.HealAll()
		time.Sleep(15 * time.Second)
		nodes[0].Want("GET /v1/buckets/requests/ann", `"used":1\b`)
	})
}

func TestErasureReachesABucketThatStaysInTheWorkingCopy(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: meter, key: org, capacity: 100000, window: lifetime, strict: true}]", func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		nodes[0].MustTake("meter", "ann", 50000)
		var takes sync.WaitGroup
		for i := range 500 {
			takes.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				nodes[1].Take("meter", "ann", 1)
			})
		}
		time.Sleep(time.Second)
		nodes[0].OK("POST /-/erase/org=ann")
		takes.Wait()
		if left := nodes[1].Level("meter", "ann"); left < 99500 {
			t.Errorf("%v tokens are left, so the erased usage is back", left)
		}
	})
}

func TestAnAppliedSettlementOutranksAnotherAmount(t *testing.T) {
	const yaml = `limits:
  - {name: meter, key: org, capacity: 1000, window: lifetime, strict: true}
  - {name: allowance, key: org, capacity: 10, window: lifetime, strict: true, then: meter}`
	for limit, want := range map[string]string{"meter": "20", "allowance": "10"} {
		harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
			settle := "POST /v1/settle/" + fixture.IDOf(nodes[0].Do("POST /v1/reserve/"+limit+"/ann?cost=100", ""))
			time.Sleep(time.Second)
			harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(5 * time.Second)
			nodes[2].Want(settle+"?used=500", `"applied":false`)
			nodes[0].Want(settle+"?used=20", `"applied":true`)
			net.HealAll()
			time.Sleep(15 * time.Second)
			for _, n := range nodes {
				n.Want("GET /v1/buckets/meter/ann", `"used":`+want+`\b`)
				n.Want(settle+"?used=500", "^409 .*settled with 20")
			}
		})
	}
}

func TestConcurrentSettlementsApplyOneAmount(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: meter, key: org, capacity: 1000, window: lifetime, strict: true}]", func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		settle := "POST /v1/settle/" + fixture.IDOf(nodes[0].Do("POST /v1/reserve/meter/ann?cost=100", ""))
		time.Sleep(time.Second)
		var responses [3]string
		var settlements sync.WaitGroup
		for i, n := range nodes {
			settlements.Go(func() { responses[i] = n.Send(fmt.Sprint(settle, "?used=", 10*(i+1))) })
		}
		settlements.Wait()
		time.Sleep(5 * time.Second)
		used := 1000 - int(nodes[0].Level("meter", "ann"))
		for i, response := range responses {
			if counts := used == 10*(i+1); counts != strings.HasPrefix(response, "200") {
				t.Errorf("%d tokens are used, and the settlement of %d got %s", used, 10*(i+1), response)
			}
		}
	})
}

func TestANodeWithoutALeaderCallsNoReservationLost(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: meter, key: org, capacity: 1000, window: lifetime, strict: true}]", func(net *memnet.Network, nodes []*harness.Operator) {
		settle := "POST /v1/settle/" + fixture.IDOf(nodes[0].Do("POST /v1/reserve/meter/ann?cost=100", "")) + "?used=160"
		nodes[0].Want(settle, `"applied":true`)
		empty := nodes[2]
		empty.Crash()
		harness.Partition(net, true, empty.Machine, nodes[0].Machine, nodes[1].Machine)
		empty.Config.DataDir, empty.Config.Join = t.TempDir(), []string{nodes[0].Addr, nodes[1].Addr, empty.Addr}
		empty.Launch()
		time.Sleep(3 * time.Second)
		for range 3 {
			empty.Want(settle, "^202 ")
			time.Sleep(15 * time.Second)
		}
		empty.Want("GET /-/usage?limit=meter", "^503 .*may be incomplete")
		empty.Want("GET /-/usage?limit=meter&partial=true", `"strict_unavailable":"`)
		net.HealAll()
		time.Sleep(30 * time.Second)
		for _, n := range nodes {
			n.Want("GET /v1/buckets/meter/ann", `"used":160\b`)
			n.Want(settle, `"applied":true`)
		}
	})
}

func TestAConflictNamesOnlyACorrectionThatIsComplete(t *testing.T) {
	const yaml = `limits:
  - {name: meter, key: org, capacity: 1000, window: lifetime, strict: true, counts: tokens}
  - {name: usd, key: org, capacity: 1000, window: lifetime, counts: usd}
  - {name: allowance, key: org, capacity: 10, window: lifetime, counts: tokens, then: meter}
groups: {llm: [meter, usd]}`
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		reserve := func(path string) string {
			return "POST /v1/settle/" + fixture.IDOf(nodes[0].Do("POST /v1/reserve/"+path, ""))
		}
		chain, group := reserve("allowance/ann?tokens=5"), reserve("llm/bob?tokens=5&usd=5")
		nodes[0].OK(chain + "?tokens=200")
		nodes[0].Want(chain+"?tokens=20", "^409 .*each quota that has paid")

		time.Sleep(time.Second)
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		var responses [3]string
		var settlements sync.WaitGroup
		for i, n := range nodes {
			settlements.Go(func() { responses[i] = n.Send(fmt.Sprint(group, "?tokens=7&usd=", 10*(i+1))) })
		}
		settlements.Wait()
		time.Sleep(5 * time.Second)
		used := 1000 - int(nodes[0].Level("usd", "bob"))
		for i, response := range responses {
			if used != 10*(i+1) && !regexp.MustCompile("^409 .*each limit of the group").MatchString(response) {
				t.Errorf("%d are used, and the settlement of %d got %s", used, 10*(i+1), response)
			}
		}
	})
}
