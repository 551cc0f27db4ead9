package process_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// Pods that find each other by a name in DNS: three, then nine, then three again, under load that one bucket would serve. None of
// it is refused. Then all of them die, and come back with their disks at new addresses.
func TestPods(t *testing.T) {
	network := process.NewNetwork(t, 12)
	config := "version: 1\nlimits: [{name: g, capacity: 100, refill_rate: 50}]\napi: {require_token: false}\ngossip: {join: [\"pods:7946\"], voters: 3, keys: [" + process.GossipKey + "]}\n"
	start := func(from, to int) (pods []*process.Node) {
		for i := from; i < to; i++ {
			pods = append(pods, process.Start(t, process.Options{Node: fmt.Sprint("edge-", i), Config: config, Machine: network.Machine(i), Hasty: true}))
		}
		return pods
	}
	step := func(what string, do func() []*process.Node) []*process.Node {
		began := time.Now()
		pods := do()
		whole(pods)
		t.Logf("%s: %v", what, time.Since(began).Round(10*time.Millisecond))
		return pods
	}

	process.Binary(t) // made now, not while time is taken
	network.Name("pods", 0, 1, 2)
	three := step("a new cluster", func() []*process.Node { return start(0, 3) })

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	for _, pod := range three {
		load.Go(func() { // 3 × 13 of 50 a second
			for tick := time.NewTicker(time.Second / 13); ctx.Err() == nil; <-tick.C {
				if taken, ok := pod.Take("g", "alice"); !ok || !taken.Allowed {
					t.Errorf("%s: a take within the limit: answered %v, %+v", pod.Node, ok, taken)
				}
			}
		})
	}
	network.Name("pods", 0, 1, 2, 3, 4, 5, 6, 7, 8)
	nine := step("three to nine", func() []*process.Node { return append(three[:3:3], start(3, 9)...) })
	step("nine to three", func() []*process.Node {
		var stops sync.WaitGroup
		for _, pod := range nine[3:] {
			stops.Go(pod.Stop)
		}
		stops.Wait()
		return three
	})
	stop()
	load.Wait()

	network.Name("pods", 9, 10, 11)
	step("all at new addresses", func() []*process.Node {
		for i, pod := range three {
			pod.Kill()
			pod.Move(network.Machine(9 + i))
		}
		for _, pod := range three {
			pod.Restart()
		}
		return three
	})
}
