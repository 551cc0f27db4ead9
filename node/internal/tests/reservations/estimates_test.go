package reservations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const estimateLimits = `limits:
- {name: plan, key: org, capacity: 100, window: day, then: credits, strict: %v}
- {name: credits, key: org, capacity: 50, window: lifetime, then: overage, strict: %v}
- {name: overage, key: org, capacity: 30, window: lifetime}`

// estimateStories holds steps and what their responses must match. A1, A2 and so on stand for the
// reservations, in order.
var estimateStories = map[string][][2]string{
	"the quick call is not billed for the slow one's estimate": {
		{"reserve/plan/ann?cost=80"}, {"reserve/plan/ann?cost=80"},
		{"settle/A2?used=70"}, {"settle/A2?used=70", `"spent":{"plan":70}`}, {"settle/A1?used=10"}, {"used", "80 0 0"}},
	"a settlement has no claim on its shares": {
		{"reserve/plan/ann?cost=80"}, {"reserve/plan/ann?cost=80"},
		{"settle/A2?used=70"}, {"settle/A1?used=80"}, {"used", "100 50 0"}},
	"a take passes an estimate, which is no debt": {
		{"reserve/plan/ann?cost=90"}, {"take/plan/ann?cost=60", `"remaining":30,.*"spent":{"plan":60}`},
		{"GET buckets/plan/ann", `"debt":0,`}, {"settle/A1?used=20"}, {"used", "80 0 0"}},
	"so does a charge": {
		{"reserve/plan/ann?cost=90"}, {"charge/plan/ann?cost=110"}, {"settle/A1?used=0"}, {"used", "100 10 0"}},
	"an estimate holds room in the whole chain": {
		{"reserve/plan/ann?cost=90"}, {"take/plan/ann?cost=60"}, {"take/plan/ann?cost=31", "^429"}, {"reserve/plan/ann?cost=31", "^429"},
		{"take/plan/ann?cost=30"}, {"settle/A1?used=90"}, {"used", "100 50 30"}},
	"an estimate holds room in the later quotas that a request names": {
		{"reserve/plan/ann?cost=100"}, {"take/plan/ann?cost=60"}, {"take/credits/ann?cost=21", "^429"}, {"take/overage/ann?cost=21", "^429"},
		{"reserve/overage/ann?cost=21", "^429"}, {"take/overage/ann?cost=15", `"remaining":5,`}, {"take/credits/ann?cost=5", `"remaining":0,`},
		{"GET buckets/overage/ann", `"allowed":false`}, {"settle/A1?used=100"}, {"used", "100 50 30"}},
	"an estimate holds room after the end of its window": {
		{"stop 23h57m"}, {"reserve/plan/ann?cost=70&ttl=10m"}, {"take/plan/ann?cost=100"}, {"wait 3m"},
		{"take/credits/ann?cost=11", "^429"}, {"take/plan/ann?cost=111", "^429"}, {"take/plan/ann?cost=110"},
		{"settle/A1?used=70"}, {"used", "100 50 30"}},
	"the ended window pays for what fits": {
		{"stop 23h57m"}, {"reserve/plan/ann?cost=80&ttl=10m"}, {"reserve/plan/ann?cost=80&ttl=10m"}, {"wait 3m"},
		{"settle/A2?used=70"}, {"settle/A1?used=50"}, {"used", "0 20 0"}, {"GET usage?org=ann&window=previous", `"used":100,`}},
}

func TestEstimatesDoNotDecideWhichQuotaPays(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, strict := range [][2]bool{{false, false}, {false, true}, {true, true}} {
		for name, steps := range estimateStories {
			t.Run(fmt.Sprint(name, strict), func(t *testing.T) {
				play := func(_ *memnet.Network, nodes []*harness.Operator) { playEstimates(nodes, steps) }
				harness.Story(t, 3, fmt.Sprintf(estimateLimits, strict[0], strict[1]), play)
			})
		}
	}
}

func playEstimates(nodes []*harness.Operator, steps [][2]string) {
	var ids []string
	for i, step := range steps {
		o, call, want := nodes[i%3], strings.NewReplacer(ids...).Replace(step[0]), step[1]
		verb, rest, _ := strings.Cut(call, " ")
		duration, _ := time.ParseDuration(rest)
		switch {
		case verb == "stop": // simulating running nodes for a day is slow
			harness.RestartAfter(duration, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(30 * time.Second)
		case verb == "wait":
			time.Sleep(duration)
		case verb == "used":
			for k, quota := range []string{"plan", "credits", "overage"} {
				o.Want("GET /v1/buckets/"+quota+"/ann", `"used":`+strings.Fields(want)[k]+",")
			}
		case verb == "GET":
			o.Want("GET /v1/"+rest, want)
		case strings.HasPrefix(call, "reserve") && want == "":
			ids = append(ids, fmt.Sprint("A", len(ids)/2+1), newID(o, "POST /v1/"+call))
		case want == "":
			o.OK("POST /v1/" + call)
		default:
			o.Want("POST /v1/"+call, want)
		}
		time.Sleep(time.Second)
	}
}
