package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// A token bucket that fills within a tick decides like an ideal one, wherever its size comes from.
func TestQuickBucketsRefillBetweenTicks(t *testing.T) {
	const limits = `limits:
  - {name: plain, key: org, capacity: %[1]d, refill_rate: %[2]d}
  - {name: strict, key: org, capacity: %[1]d, refill_rate: %[2]d, strict: true}
  - {name: sized, key: org, capacity: 100, refill_rate: 100000, sized_by: caller}
  - {name: planned, key: org, capacity: 100, refill_rate: 1}
  - {name: overridden, key: org, capacity: 100, refill_rate: 1}
  - {name: grouped, key: org, capacity: %[1]d, refill_rate: %[2]d}
  - {name: wide, key: org, capacity: 100000, window: day}
  - {name: spare, key: org, capacity: 1, refill_rate: 1/d, backup: {capacity: %[1]d, refill_rate: %[2]d}}
groups: {group: [grouped, wide]}
plans: {pro: {planned: {capacity: %[1]d, refill_rate: %[2]d}}}`
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		capacity := 1 + rng.IntN(3)
		rate := []int{500, 1000, 2000, 10000}[seed]
		step := time.Second / time.Duration(4*rate) // a quarter of a token, so that nothing is rounded
		harness.Story(t, 1, fmt.Sprintf(limits, capacity, rate), func(_ *memnet.Network, nodes []*harness.Operator) {
			o := nodes[0]
			o.OK(fmt.Sprintf(`PUT /-/plans/org=acme {"plan":"pro","overrides":{"overridden":{"capacity":%d,"refill_rate":"%d/s"}}}`, capacity, rate))
			o.OK("POST /v1/take/spare/acme")
			o.SetFailover(true)
			sized := fmt.Sprintf("sized/acme?capacity=%d&refill_rate=%d", capacity, rate)
			for _, path := range []string{"plain/acme", "strict/acme", sized, "planned/acme", "overridden/acme", "group/acme", "spare/acme"} {
				quarters := 4 * capacity
				for i := range 300 {
					steps := rng.IntN(7)
					time.Sleep(time.Duration(steps) * step)
					quarters = min(4*capacity, quarters+steps)
					allowed := strings.HasPrefix(o.Send("POST /v1/take/"+path), "200")
					if allowed != (quarters >= 4) {
						t.Errorf("seed %d, %s, take %d: allowed is %t with %d quarters of a token", seed, path, i, allowed, quarters)
						break
					}
					if allowed {
						quarters -= 4
					}
				}
			}
		})
	}
}

// The nodes of a cluster serve a quick bucket although their ticks differ, and all sides of a
// partition together refill it at no more than its rate.
func TestQuickBucketsInACluster(t *testing.T) {
	const rate = 200
	for _, policy := range []string{"quorum", "share"} {
		limits := fmt.Sprintf("limits: [{name: api, key: org, capacity: 1, refill_rate: %d, on_partition: %s}]", rate, policy)
		harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
			for _, o := range nodes { // so that the clocks tick at different moments
				o.Stop()
				time.Sleep(7 * time.Millisecond)
				o.Start()
				time.Sleep(5 * time.Second)
			}
			send := func(key string, count int, pause time.Duration) (allowed int) {
				for i := range count {
					time.Sleep(pause)
					if strings.HasPrefix(nodes[i%3].Send("POST /v1/take/api/"+key), "200") {
						allowed++
					}
				}
				return allowed
			}
			flood := func(key string, sides int) {
				before := send(key, 1000, time.Millisecond) // a burst on several nodes, which is then repaid
				if allowed := before + send(key, 4000, time.Millisecond); allowed > 5*rate+3*sides || allowed < 4*rate {
					t.Errorf("%s, %s: %d takes were allowed in 5 s, at a rate of %d", policy, key, allowed, rate)
				}
			}
			// A node that is behind may deny while it overtakes the peers' first marks (limit L2).
			send("paced", 12, 8*time.Millisecond)
			if allowed := send("paced", 300, 8*time.Millisecond); allowed != 300 {
				t.Errorf("%s: %d of 300 takes within the rate were allowed", policy, allowed)
			}
			flood("whole", 1)
			harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(10 * time.Second)
			flood("parted", 2)
			harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		})
	}
}

// An idle node wakes no more often for a quick bucket than for any other.
func TestTheRefillClockTicksEvery20ms(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: api, capacity: 1, refill_rate: 1000}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.Config.Tick = 0
		o.Restart()
		clock := o.Node.Refill()
		time.Sleep(5 * time.Second)
		moves, last := 0, clock.Reading(crdt.Quorum)
		for range 1000 {
			time.Sleep(time.Millisecond)
			if now := clock.Reading(crdt.Quorum); now != last {
				moves, last = moves+1, now
			}
		}
		if moves < 49 || moves > 51 {
			t.Errorf("the clock moved %d times in a second, want 50", moves)
		}
	})
}
