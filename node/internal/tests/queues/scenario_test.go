package queues

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// provider is a token bucket that holds 2,200 tokens, and refills 1,000 a second.
type provider struct {
	sync.Mutex
	used             float64
	at               time.Time
	served, rejected int64
	waits            map[string][]time.Duration // of the jobs that were served, by kind of tenant
}

func (p *provider) call(kind string, cost int64, waited time.Duration) {
	p.Lock()
	defer p.Unlock()
	p.used, p.at = max(0, p.used-1000*time.Since(p.at).Seconds()), time.Now()
	if p.used+float64(cost) > 2200 {
		p.rejected++
		return
	}
	p.used, p.served, p.waits[kind] = p.used+float64(cost), p.served+cost, append(p.waits[kind], waited)
}

// For a minute, one tenant has 200 workers, three send a small job every second, and one sends a
// large job every four seconds.
func TestTenantsShareAProvider(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, limit := range []string{"tokens", "strict-tokens"} {
		play(t, func(c *cluster) {
			p := &provider{waits: map[string][]time.Duration{}}
			ctx, stop := context.WithCancel(context.Background())
			job := func(on int, tenant string, cost int64, patience time.Duration) {
				within, cancel := context.WithTimeout(ctx, patience)
				defer cancel()
				began := time.Now()
				if res, _ := c.nodes[on%3].Wait(within, node.Request{Limit: limit, Key: "acme", Cost: cost}, api.Queue{Tenant: tenant}); res.Allowed {
					p.call(tenant[:5], cost, time.Since(began))
				}
			}
			var jobs sync.WaitGroup
			for i := range 200 {
				jobs.Go(func() {
					for ctx.Err() == nil {
						job(i, "heavy", 50, time.Minute)
					}
				})
			}
			for i := range 180 {
				jobs.Go(func() { job(i, fmt.Sprint("light", i%3), 50, 10*time.Second) })
				if i%12 == 0 {
					jobs.Go(func() { job(i/12, "large", 1000, 10*time.Second) })
				}
				time.Sleep(time.Second / 3)
			}
			stop()
			jobs.Wait()
			utilization, light := float64(p.served)/62_000, slices.Sorted(slices.Values(p.waits["light"]))
			c.Logf("%s: %.1f%% used, %d rejected, %d large jobs, light median %v", limit, 100*utilization, p.rejected, len(p.waits["large"]), light[len(light)/2])
			if utilization < 0.98 || p.rejected > 0 || len(p.waits["large"]) != 15 || light[len(light)/2] > 300*time.Millisecond {
				c.Error("want 98% used, none rejected, 15 large jobs, and a median of at most 0.3 s")
			}
		})
	}
}

// Callers cancel and time out at random, while packets are lost, repeated and reordered, and nodes
// restart.
func TestUsageEqualsTheGrantsThatCallersGot(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		play(t, func(c *cluster) {
			r, kind := rand.New(rand.NewPCG(seed, 0)), []string{"", "strict-"}[seed%2]
			c.net.Default(memnet.Link{Delay: 30 * time.Millisecond, Jitter: 30 * time.Millisecond, Loss: 0.05, Duplicate: 0.1, Reorder: 0.1})
			var granted atomic.Int64
			var jobs sync.WaitGroup
			for i := range 300 {
				if i%100 == 50 {
					c.nodes[i/100].Restart()
				}
				ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+r.IntN(2000))*time.Millisecond)
				time.AfterFunc(time.Duration(r.IntN(1500))*time.Millisecond, cancel)
				n, cost, queue := c.nodes[r.IntN(3)].Node, 1+r.Int64N(2), api.Queue{Limit: "rate", Tenant: fmt.Sprint(r.IntN(4))}
				jobs.Go(func() {
					if res, _ := n.Wait(ctx, node.Request{Limit: kind + "billed", Key: "acme", Cost: cost}, queue); res.Allowed {
						granted.Add(cost)
					}
				})
				time.Sleep(time.Duration(r.IntN(150)) * time.Millisecond)
			}
			jobs.Wait()
			time.Sleep(15 * time.Second)
			c.wantUsed(kind+"quota", granted.Load())
			if granted.Load() < 100 {
				c.Errorf("only %d tokens were granted", granted.Load())
			}
		})
	})
}
