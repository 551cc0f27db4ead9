package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// smallLimits has each kind of limit with the capacity %[1]d. Nothing refills during a test.
const smallLimits = `limits:
  - {name: bucket, key: org, capacity: %[1]d, refill_rate: 1/h}
  - {name: quota, key: org, capacity: %[1]d, window: month}
  - {name: sliding, key: org, capacity: %[1]d, window: 1h, sliding: true}
  - {name: calls, key: org, capacity: %[1]d, in_flight: true}
  - {name: ban, key: org, capacity: %[1]d, window: month, count_when: {status: 404}}
  - {name: large, key: org, capacity: 1000000, window: month}
  - {name: other, key: org, capacity: 2, refill_rate: 1/h}
groups: {both: [large, bucket]}`

// sequentialUse is a way to use a limit. It reports whether a request for the key was allowed.
type sequentialUse func(o *harness.Operator, key string) bool

func allows(o *harness.Operator, request string) bool {
	return strings.HasPrefix(o.Send(request), "200")
}

func posting(path string) sequentialUse {
	return func(o *harness.Operator, key string) bool { return allows(o, "POST /v1/"+path+"/"+key) }
}

var sequentialUses = map[string]sequentialUse{
	"bucket":      posting("take/bucket"),
	"quota":       posting("take/quota"),
	"sliding":     posting("take/sliding"),
	"group":       posting("take/both"),
	"reservation": posting("reserve/quota"),
	"concurrency": posting("reserve/calls"),
	"charge": func(o *harness.Operator, key string) bool {
		return o.Level("quota", key) >= 1 && allows(o, "POST /v1/charge/quota/"+key+"?cost=1")
	},
	"ban": func(o *harness.Operator, key string) bool {
		return allows(o, "POST /v1/take/ban/"+key) && allows(o, "POST /v1/observe/ban/"+key+"?status=404")
	},
}

// inOneRegion runs a story on three nodes with round trips of 0.5 ms.
func inOneRegion(t *testing.T, capacity int, story func(nodes []*harness.Operator)) {
	harness.Story(t, 3, fmt.Sprintf(smallLimits, capacity), func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 250 * time.Microsecond})
		story(nodes)
	})
}

// expectExact sends requests to the nodes in turn, for each way to use a limit. It calls pause
// after each.
func expectExact(nodes []*harness.Operator, capacity int, pause func()) {
	for name, use := range sequentialUses {
		allowed := 0
		for i := range capacity + 15 {
			if use(nodes[i%len(nodes)], name) {
				allowed++
			}
			pause()
		}
		if allowed != capacity {
			nodes[0].T.Errorf("%s: a limit of %d allowed %d", name, capacity, allowed)
		}
	}
}

func TestSequentialRequestsInOneRegionGetExactlyTheLimit(t *testing.T) {
	for _, capacity := range []int{5, 100} {
		inOneRegion(t, capacity, func(nodes []*harness.Operator) {
			expectExact(nodes, capacity, func() { time.Sleep(time.Millisecond) })
		})
	}
}

// keepBusy charges new keys of the small limits on each node.
func keepBusy(nodes []*harness.Operator, next *int, count int) {
	for range count * len(nodes) {
		*next++
		for _, limit := range []string{"bucket", "quota", "sliding", "ban"} {
			if _, err := nodes[*next%len(nodes)].Charge(limit, fmt.Sprint("other-", *next), 1); err != nil {
				nodes[0].T.Fatal(err)
			}
		}
	}
}

func TestAFirstTakeCanBeReturnedOnAnotherNodeInABusyLimit(t *testing.T) {
	inOneRegion(t, 5, func(nodes []*harness.Operator) {
		keys := 0
		takeOthers(nodes, "quota", &keys, 200*time.Millisecond)
		for i := range 25 {
			key := fmt.Sprint(i)
			nodes[0].MustTake("quota", key, 1)
			time.Sleep(5 * time.Millisecond)
			nodes[1].OK("POST /v1/credit/quota/" + key + "?tokens=1")
			time.Sleep(5 * time.Millisecond)
			nodes[0].ExpectLevel("after the credit", "quota", key, 5, 0)
		}
	})
}

func TestSequentialRequestsToRandomNodesGetExactlyTheLimit(t *testing.T) {
	seeds.Run(t, 30, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		capacity := 4 + int(seed%10)
		inOneRegion(t, capacity, func(nodes []*harness.Operator) {
			keys := 0
			keepBusy(nodes, &keys, 210)
			time.Sleep(200 * time.Millisecond) // gossip sends that burst in several rounds
			keepBusy(nodes, &keys, 3)
			time.Sleep(5 * time.Millisecond)
			var order []*harness.Operator
			for len(order) < capacity+15 {
				order = append(order, slices.Repeat(nodes[random.IntN(3):][:1], 1+len(order)/3*random.IntN(6))...)
			}
			expectExact(order, capacity, func() {
				time.Sleep(time.Duration(1+random.IntN(5)) * time.Millisecond)
				keepBusy(nodes, &keys, 1)
			})
		})
	})
}

// Each request uses the whole limit on one node and returns it, and the next one goes to another node.
func TestReturnedTokensAreSentAtOnceToo(t *testing.T) {
	settle := func(query string) func(o *harness.Operator, limit, response string) {
		return func(o *harness.Operator, _, response string) {
			_, id, _ := strings.Cut(response, `{"id":"`)
			id, _, _ = strings.Cut(id, `"`)
			o.OK("POST /v1/settle/" + id + query)
		}
	}
	credit := func(o *harness.Operator, limit, _ string) { o.OK("POST /v1/credit/" + limit + "?tokens=1") }
	reset := func(o *harness.Operator, limit, _ string) { o.OK("POST /v1/reset/" + limit) }
	inOneRegion(t, 1, func(nodes []*harness.Operator) {
		for _, c := range []struct {
			use, bucket string
			giveBack    func(o *harness.Operator, bucket, response string)
		}{
			{"take", "bucket/credited", credit}, {"take", "quota/credited", credit}, {"take", "sliding/credited", credit},
			{"take", "bucket/reset", reset}, {"take", "quota/reset", reset}, {"take", "sliding/reset", reset},
			{"reserve", "quota/settled", settle("?used=0")}, {"reserve", "calls/settled", settle("")},
		} {
			for i := range 30 {
				o := nodes[i%len(nodes)]
				response := o.Send("POST /v1/" + c.use + "/" + c.bucket)
				if !strings.HasPrefix(response, "200") {
					o.T.Errorf("%s: request %d got %s", c.bucket, i, response)
					break
				}
				time.Sleep(time.Millisecond)
				c.giveBack(o, c.bucket, response)
				time.Sleep(time.Millisecond)
			}
		}
	})
}

// takeOthers takes from new keys of a limit, spread over the nodes, at 5,000 takes a second.
func takeOthers(nodes []*harness.Operator, limit string, next *int, lasts time.Duration) {
	const gap = 200 * time.Microsecond
	for range lasts / gap {
		*next++
		nodes[*next%len(nodes)].MustTake(limit, fmt.Sprint("other-", *next), 1)
		time.Sleep(gap)
	}
}

func TestSequentialRequestsAreExactBesideABusySmallLimit(t *testing.T) {
	seeds.SkipSlow(t)
	for _, capacity := range []int{5, 100} {
		inOneRegion(t, capacity, func(nodes []*harness.Operator) {
			keys := 0
			takeOthers(nodes, "other", &keys, time.Second) // uses up the frames that the nodes have saved
			expectExact(nodes, capacity, func() { takeOthers(nodes, "other", &keys, 5*time.Millisecond) })
		})
	}
}

// Rounds send at most 40 frames a second to the two peers.
func TestOnlyUsesOfNearlyEmptyBucketsCostExtraFrames(t *testing.T) {
	seeds.SkipSlow(t)
	inOneRegion(t, 5, func(nodes []*harness.Operator) {
		framesPerSecond := func(load func()) float64 {
			count := func() uint64 {
				return nodes[1].Stats().FramesReceived["edge-0"] + nodes[2].Stats().FramesReceived["edge-0"]
			}
			before, began := count(), time.Now()
			load()
			return float64(count()-before) / time.Since(began).Seconds()
		}
		keys := 0
		nodes[0].MustTake("bucket", "empty", 5)
		time.Sleep(time.Second)
		denials := framesPerSecond(func() {
			for range 1000 {
				if posting("take/bucket")(nodes[0], "empty") || posting("take/both")(nodes[0], "empty") {
					nodes[0].T.Fatal("allowed")
				}
				time.Sleep(time.Millisecond)
			}
		})
		large := framesPerSecond(func() {
			for i := range 1000 {
				nodes[0].MustTake("large", fmt.Sprint(i%10), 1)
				time.Sleep(time.Millisecond)
			}
		})
		takeOthers(nodes, "other", &keys, time.Second)
		small := framesPerSecond(func() { takeOthers(nodes, "other", &keys, time.Second) })
		if denials > 42 || large > 42 || small < 400 || small > 500+42 {
			nodes[0].T.Errorf("frames per second: %.0f for denials, %.0f for large buckets, %.0f for small ones", denials, large, small)
		}
	})
}
