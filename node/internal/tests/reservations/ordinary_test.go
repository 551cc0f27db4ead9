package reservations

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const ordinaryLimits = `groups: {chat: [tokens, calls]}
limits:
  - {name: tokens, key: org, capacity: 10000, window: lifetime, counts: tokens}
  - {name: calls, key: org, capacity: 100, in_flight: true}
`

const withStrictLimit = ordinaryLimits + "  - {name: meter, key: org, capacity: 1000, window: lifetime, strict: true}\n"

// leaderFirst returns the leader of strict limits, or the first node if there is none, and the two
// other nodes.
func leaderFirst(nodes []*harness.Operator) (leader, second, third *harness.Operator) {
	i := max(0, slices.IndexFunc(nodes, func(n *harness.Operator) bool { here, _ := n.Coordinates(); return here }))
	return nodes[i], nodes[(i+1)%3], nodes[(i+2)%3]
}

// twoCalls is a reservation or a take, and a call that refers to it.
type twoCalls struct {
	first func(*harness.Operator) (id string)
	last  func(n *harness.Operator, id string)
	used  float64 // of the limit tokens, in the end
}

// timeOfLast runs c.first on a node that has just been cut off, and returns how long c.last then
// takes on a follower.
func (c twoCalls) timeOfLast(t *testing.T, yaml string, cutsLeader bool) (took time.Duration) {
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 10 * time.Millisecond})
		other, second, silent := leaderFirst(nodes)
		if cutsLeader {
			other, silent = silent, other
		}
		harness.Partition(net, true, silent.Machine, second.Machine, other.Machine)
		id := c.first(silent)
		began := time.Now()
		c.last(second, id)
		took = time.Since(began)
		net.HealAll()
		time.Sleep(15 * time.Second)
		for _, n := range nodes {
			n.ExpectLevel("after the partition", "tokens", "ann", 10000-c.used, 0)
		}
	})
	return took
}

func TestAStrictLimitDoesNotDelayOrdinaryRequests(t *testing.T) {
	fixture.SkipIfShort(t)
	post := func(path string) func(*harness.Operator) string {
		return func(n *harness.Operator) string { return fixture.IDOf(n.Do("POST "+path, "")) }
	}
	single := post("/v1/reserve/tokens/ann?cost=100")
	keyed := post("/v1/reserve/tokens/ann?cost=100&idempotency_key=k")
	renewed := func(n *harness.Operator) string {
		renew := post("/v1/renew/" + single(n) + "?tokens=3&ttl=60s")
		if first := renew(n); first != renew(n) {
			n.T.Error("the retry of a renewal has returned another ID")
		}
		return renew(n)
	}
	settle := func(n *harness.Operator, id string) { n.Want("POST /v1/settle/"+id+"?tokens=7", "^202 ") }
	for name, c := range map[string]twoCalls{
		"one limit":       {single, settle, 7},
		"slot":            {post("/v1/reserve/calls/ann"), func(n *harness.Operator, id string) { n.Want("POST /v1/settle/"+id, "^202 ") }, 0},
		"group":           {post("/v1/reserve/chat?org=ann&tokens=100"), settle, 7},
		"idempotency key": {keyed, settle, 7},
		"retried":         {func(n *harness.Operator) string { keyed(n); return keyed(n) }, settle, 7},
		"renewed":         {renewed, settle, 10},
		"Go call":         {single, func(n *harness.Operator, id string) { n.Settle(id, 7) }, 7},
		"renewal":         {single, func(n *harness.Operator, id string) { n.Want("POST /v1/renew/"+id+"?tokens=7&ttl=60s", "^503 ") }, 100},
		"keyed refund": {
			func(n *harness.Operator) string { return n.Do("POST /v1/take/tokens/ann?cost=5&idempotency_key=k", "") },
			func(n *harness.Operator, _ string) {
				n.Want("POST /v1/refund/tokens/ann?cost=5&idempotency_key=k", "^20")
			}, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			without := c.timeOfLast(t, ordinaryLimits, false)
			for _, cutsLeader := range []bool{false, true} {
				if with := c.timeOfLast(t, withStrictLimit, cutsLeader); with > without {
					t.Errorf("took %v with a strict limit in the config, and %v without; the leader was cut off: %v", with, without, cutsLeader)
				}
			}
		})
	}
}

// A node that has no record of a reservation decides by its current config whether the leader has
// to apply the settlement.
func TestSettlementReachesTheLeaderIfTheLimitHasBecomeStrict(t *testing.T) {
	edits := map[string]string{
		"strict": strings.Replace(withStrictLimit, "counts: tokens", "counts: tokens, strict: true", 1),
		"chain":  strings.NewReplacer("counts: tokens", "counts: tokens, then: meter", "strict: true", "strict: true, counts: tokens").Replace(withStrictLimit),
	}
	for name, edited := range edits {
		for _, path := range []string{"tokens/ann?cost=100", "chat?org=ann&tokens=100"} {
			t.Run(name+" "+path, func(t *testing.T) {
				harness.Story(t, 3, withStrictLimit, func(_ *memnet.Network, nodes []*harness.Operator) {
					leader, second, _ := leaderFirst(nodes)
					id := fixture.IDOf(leader.Do("POST /v1/reserve/"+path, ""))
					for _, n := range nodes {
						n.Reload(2, edited)
					}
					second.Want("POST /v1/settle/"+id+"?tokens=7", "^200 ") // without the leader, it would be 202
					time.Sleep(time.Second)
					second.ExpectLevel("after the settlement", "tokens", "ann", 9993, 0)
				})
			})
		}
	}
}

func TestMistypedIDOfAnOrdinaryReservationIsRejected(t *testing.T) {
	harness.Story(t, 3, withStrictLimit, func(_ *memnet.Network, nodes []*harness.Operator) {
		id, err := base64.RawURLEncoding.DecodeString(fixture.IDOf(nodes[0].Do("POST /v1/reserve/tokens/ann?cost=100", "")))
		if err != nil {
			t.Fatal(err)
		}
		accepted := 0
		for i := range id {
			mistyped := slices.Clone(id)
			mistyped[i] ^= 1
			if status, _ := nodes[1].Try("POST /v1/settle/"+base64.RawURLEncoding.EncodeToString(mistyped)+"?used=7", ""); status != 404 {
				accepted++
			}
		}
		if accepted > 1 { // a mistyped ID passes the ID's check by chance once in 65,536 times
			t.Errorf("%d mistyped IDs were not rejected with 404", accepted)
		}
	})
}
