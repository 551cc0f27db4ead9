package process_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	storeKeys     = 24 // enough for every node to own some
	storeCapacity = 90_000
)

// site is three nodes, a stand-in for Cloudflare KV and a Redis.
type site struct {
	t     *testing.T
	nodes []*process.Node
	kv    *kv.Server
	redis *redis.Server
	asked [storeKeys]atomic.Int64 // takes of each key: no node may show more
	owed  [storeKeys]int64        // those of them that all nodes have stored: no restored node may show less
}

func newSite(t *testing.T) *site {
	s := &site{t: t, kv: kv.New(kv.Config{Token: "token"}), redis: redis.Start(t, redis.Options{Password: "password"})}
	server := httptest.NewServer(s.kv)
	t.Cleanup(func() { s.kv.Close(); server.CloseClientConnections(); server.Close() })
	config := fmt.Sprintf(`version: 1
limits: [{name: g, capacity: %d, refill_rate: 1/h}]
gossip: {lease: 1s}
cluster: site
persist:
  snapshot_every: 1s
  reconcile_every: 3s
  kv: {backend: cloudflare, account_id: account, namespace_id: namespace, token_env: KV_TOKEN, base_url: %q}
  redis: {url: %q}
`, storeCapacity, server.URL+kv.BasePath, s.redis.URL())
	for i := range 3 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Config: config, Env: []string{"KV_TOKEN=token"}, Dir: t.TempDir()}
		if i > 0 {
			o.Join = []string{s.nodes[0].Gossip}
		}
		if err := kv.Rested(o.Dir); err != nil {
			t.Fatal(err)
		}
		s.nodes = append(s.nodes, process.Start(t, o))
	}
	whole(s.nodes)
	return s
}

// take takes from each key at one node after the other, and tells whether all answered.
func (s *site) take() bool {
	all := true
	for k := range storeKeys {
		s.asked[k].Add(1)
		_, ok := s.nodes[k%3].Take("g", fmt.Sprint("key-", k))
		all = all && ok
	}
	return all
}

// shown is how many takes a node knows of each key: none if it does not answer.
func shown(n *process.Node) (takes [storeKeys]int64) {
	for k := range takes {
		if left := n.Tokens("g", fmt.Sprint("key-", k)); !math.IsNaN(left) {
			takes[k] = storeCapacity - int64(left)
		}
	}
	return takes
}

// each does something with all nodes at once.
func (s *site) each(do func(n *process.Node)) {
	var all sync.WaitGroup
	for _, n := range s.nodes {
		all.Go(func() { do(n) })
	}
	all.Wait()
}

// snapshot asks all nodes to store what they hold. If they can, all that each of them showed before is owed.
func (s *site) snapshot() bool {
	least := shown(s.nodes[0])
	for _, n := range s.nodes[1:] {
		for k, takes := range shown(n) {
			least[k] = min(least[k], takes)
		}
	}
	var refused atomic.Bool
	s.each(func(n *process.Node) {
		if !n.Snapshot() {
			refused.Store(true)
		}
	})
	if refused.Load() {
		return false
	}
	for k := range least {
		s.owed[k] = max(s.owed[k], least[k])
	}
	return true
}

// stored waits until all takes are.
func (s *site) stored() {
	s.t.Helper()
	s.nodes[0].Eventually(soon, "and the others have stored all", func() bool {
		if !s.snapshot() {
			return false
		}
		for k := range storeKeys {
			if s.owed[k] < s.asked[k].Load() {
				return false
			}
		}
		return true
	})
}

// reborn starts the nodes, which do not run, on empty disks, and compares what they restore with what is owed.
func (s *site) reborn(when string) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.Wipe()
	}
	for _, n := range s.nodes {
		n.Restart()
	}
	whole(s.nodes)
	for _, n := range s.nodes {
		for k, takes := range shown(n) {
			if most := s.asked[k].Load(); takes < s.owed[k] || takes > most {
				s.t.Errorf("%s: %s restored %d takes of key %d, want %d to %d", when, n.Node, takes, k, s.owed[k], most)
			}
		}
	}
}

// All nodes die at once, and their disks with them. The stores have everything that was acknowledged,
// whichever of them has failed before. No take waits for one.
func TestSnapshotsSurviveFailuresOfTheStores(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	restart := func(empty bool) func() {
		return func() {
			if err := s.redis.Restart(empty); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, c := range []struct {
		name        string
		fail, after func() // after: when the nodes are dead
		clean       bool   // they are stopped with SIGTERM
	}{
		{"KV fails, and Redis is killed later", func() { s.kv.Fault(kv.Fault{Kind: kv.Failure}) }, restart(false), false},
		{"Redis loses everything", s.redis.Kill, restart(true), false},
		{"KV hangs during a clean stop", func() { s.kv.Fault(kv.Fault{Kind: kv.Hang}) }, func() {}, true},
		{"all is well, and Redis is emptied later", func() {}, restart(true), false},
	} {
		began := time.Now()
		c.fail()
		if !s.take() {
			t.Errorf("%s: a take had no answer", c.name)
		}
		if c.clean {
			for k := range s.owed {
				s.owed[k] = s.asked[k].Load()
			}
			s.each((*process.Node).Stop)
		} else {
			s.stored()
			s.each((*process.Node).Kill)
		}
		c.after()
		s.kv.Heal()
		s.reborn(c.name)
		t.Logf("%s: %v", c.name, time.Since(began).Round(time.Millisecond))
	}
}

// Nodes are killed at any moment, with and without their disks, while the stores fail. What was acknowledged is
// never lost, and no take counts twice.
func TestNodesAreKilledAtAnyMoment(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds.List(t, 1) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			s := newSite(t)
			stop := make(chan struct{})
			var load sync.WaitGroup
			load.Go(func() {
				for {
					select {
					case <-stop:
						return
					case <-time.After(20 * time.Millisecond):
						s.take()
					}
				}
			})
			for range 6 {
				switch rng.IntN(3) {
				case 0:
					s.kv.Fault(kv.Fault{Kind: []kv.Kind{kv.Failure, kv.Lost, kv.Reset, kv.Partial}[rng.IntN(4)]})
				case 1:
					s.kv.Heal()
				case 2:
					if err := s.redis.Restart(false); err != nil {
						t.Fatal(err)
					}
				}
				if rng.IntN(2) == 0 { // else somebody restores still when the next one dies
					s.nodes[0].Eventually(soon, "and the others store a snapshot", s.snapshot)
				}
				time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
				n := s.nodes[rng.IntN(3)]
				n.Kill()
				if rng.IntN(2) == 0 {
					n.Wipe()
				}
				n.Restart()
			}
			close(stop)
			load.Wait()
			s.kv.Heal()
			whole(s.nodes)
			s.nodes[0].Eventually(soon, "and the others store a snapshot", s.snapshot)
			s.each((*process.Node).Kill)
			s.reborn("at the end")
		})
	}
}
