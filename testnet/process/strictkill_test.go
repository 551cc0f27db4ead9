package process_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

// Clients take the single token of new keys of the limit "offer" until all nodes are killed. After
// the restart, every key that was allowed must be denied. Snapshots are frequent, so that some
// kills interrupt a snapshot or the truncation of the journal. OPENCLAW_LONG=1 kills 50 times.
func TestStrictTakesSurviveKillsOfAllNodes(t *testing.T) {
	const config = `{limits: [{name: offer, capacity: 1, window: lifetime, strict: true}], persist: {snapshot_every: 1s}}`
	kills := 3
	if seeds.Long() {
		kills = 50
	}
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			var nodes []*process.Node
			var join []string
			for i := range size {
				nodes = append(nodes, process.Start(t, process.Options{Node: fmt.Sprint("edge-", i+1), Join: join, Config: config}))
				join = []string{nodes[0].Gossip}
			}
			random, total := rand.New(rand.NewPCG(uint64(size), 0)), 0
			var keys atomic.Int64
			var earliest []string
			for kill := range kills {
				allowed := redeemUntilKilled(nodes, &keys, time.Duration(random.IntN(1200))*time.Millisecond)
				for _, i := range random.Perm(size) {
					nodes[i].Restart()
				}
				for _, n := range nodes {
					n.Eventually(time.Minute, "decides", func() bool { return n.Post(fmt.Sprint("/v1/take/offer/", keys.Add(1))) == http.StatusOK })
				}
				if forgotten := unused(nodes, append(allowed, earliest...)); forgotten > 0 {
					t.Fatalf("kill %d: %d of %d allowed takes are forgotten", kill+1, forgotten, len(allowed)+len(earliest))
				}
				earliest, total = append(earliest, allowed[0], allowed[len(allowed)-1]), total+len(allowed)
			}
			t.Logf("%d allowed takes survived %d kills", total, kills)
		})
	}
}

// redeemUntilKilled takes from new keys of the limit "offer", and kills all nodes once the given
// duration has passed since the first take. It returns the keys that were allowed.
func redeemUntilKilled(nodes []*process.Node, keys *atomic.Int64, after time.Duration) (allowed []string) {
	var mu sync.Mutex
	var clients, kills sync.WaitGroup
	var killed atomic.Bool
	first := make(chan struct{})
	for i := range 12 {
		clients.Go(func() {
			for !killed.Load() {
				if key := fmt.Sprint(keys.Add(1)); nodes[i%len(nodes)].Post("/v1/take/offer/"+key) == http.StatusOK {
					mu.Lock()
					if allowed = append(allowed, key); len(allowed) == 1 {
						close(first)
					}
					mu.Unlock()
				}
			}
		})
	}
	<-first
	time.Sleep(after)
	for _, n := range nodes {
		kills.Go(n.Kill)
	}
	kills.Wait()
	killed.Store(true)
	clients.Wait()
	return allowed
}

// unused returns how many of the offers are not denied as used.
func unused(nodes []*process.Node, offers []string) int64 {
	const clients = 12
	var count atomic.Int64
	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() {
			for i := client; i < len(offers); i += clients {
				var reason struct{ Reason string }
				for reason.Reason = "undecided"; reason.Reason == "undecided"; {
					_, body, _ := nodes[i%len(nodes)].Do("POST", "/v1/take/offer/"+offers[i], "")
					reason.Reason = ""
					_ = json.Unmarshal(body, &reason)
				}
				if reason.Reason != "rate_limited" {
					count.Add(1)
				}
			}
		})
	}
	all.Wait()
	return count.Load()
}
