package queues

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	modelCapacity, modelRate     = 2000, 1000
	accountCapacity, accountRate = 3000, 1500
	workloadTime                 = 60 * time.Second
)

// workload simulates workers that keep several models of one account busy, and a person who sends
// large requests with a high priority.
type workload struct {
	*cluster
	nodes   [3]atomic.Pointer[inside.Node]
	stop    context.Context
	lastKey atomic.Int64

	mu      sync.Mutex
	buckets map[string]*meter // by model; "" is the account
	served  map[string]int64  // by tenant
	slowest map[api.Priority]time.Duration
}

// meter is an exact token bucket without a capacity.
type meter struct {
	rate, used, peak float64
	at               time.Time
}

func (m *meter) take(cost int64) {
	m.used = max(0, m.used-m.rate*time.Since(m.at).Seconds()) + float64(cost)
	m.at, m.peak = time.Now(), max(m.peak, m.used)
}

// job does what a client does: it repeats a wait with one idempotency key, on the next node after
// each denial.
func (w *workload) job(on int, model string, cost int64, queue api.Queue) {
	began := time.Now()
	request := node.Request{Limit: "llm", Keys: map[string]string{"org": model}, Cost: cost}
	for ; w.stop.Err() == nil; on++ {
		if request.IdempotencyKey == "" {
			request.IdempotencyKey = fmt.Sprint(w.lastKey.Add(1))
		}
		res, err := w.nodes[on%3].Load().Wait(w.stop, request, queue)
		if err != nil {
			request.IdempotencyKey = ""
		}
		if res.Allowed {
			w.mu.Lock()
			w.buckets[model].take(cost)
			w.buckets[""].take(cost)
			w.served[queue.Tenant] += cost
			w.mu.Unlock()
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slowest[queue.Priority] = max(w.slowest[queue.Priority], time.Since(began))
}

// fault injects a random fault that lasts for up to ten seconds and leaves a majority intact.
func (w *workload) fault(r *rand.Rand) {
	i, length := r.IntN(3), time.Duration(1000+r.IntN(9000))*time.Millisecond
	one, a, b := w.cluster.nodes[i], w.cluster.nodes[(i+1)%3], w.cluster.nodes[(i+2)%3]
	switch r.IntN(4) {
	case 0:
		harness.Partition(w.net, true, one.Machine, a.Machine)
	case 1:
		harness.Partition(w.net, true, one.Machine, a.Machine, b.Machine)
	case 2:
		one.Restart()
	case 3:
		one.Crash()
		time.Sleep(length)
		one.Start()
		length = 0
	}
	w.nodes[i].Store(one.Node)
	time.Sleep(length)
	w.net.HealAll()
}

// run runs the workload, and returns the number of models that it has used.
func (w *workload) run(r *rand.Rand, faults bool) (models int) {
	ctx, stop := context.WithCancel(context.Background())
	w.stop, w.buckets[""] = ctx, &meter{rate: accountRate}
	for i, n := range w.cluster.nodes {
		w.nodes[i].Store(n.Node)
	}
	models = 1 + r.IntN(4)
	for i := range models {
		w.buckets[fmt.Sprint(i)] = &meter{rate: modelRate}
	}
	var jobs sync.WaitGroup
	for tenant := range models + r.IntN(3) {
		cost, queue := 50+r.Int64N(450), api.Queue{Limit: "model", Tenant: fmt.Sprint("batch", tenant), Priority: api.PriorityLow}
		for worker := range 3 + r.IntN(3) {
			jobs.Go(func() {
				for ctx.Err() == nil {
					w.job(worker, fmt.Sprint(tenant%models), cost, queue)
				}
			})
		}
	}
	for at := time.Duration(0); at < workloadTime; at += time.Duration(4000+r.IntN(4000)) * time.Millisecond {
		on, model, cost := r.IntN(3), fmt.Sprint(r.IntN(models)), 1000+r.Int64N(500)
		jobs.Go(func() {
			time.Sleep(at)
			w.job(on, model, cost, api.Queue{Limit: "model", Tenant: "person", Priority: api.PriorityHigh})
		})
	}
	time.AfterFunc(workloadTime, stop)
	for faults && ctx.Err() == nil {
		time.Sleep(time.Duration(6+r.IntN(6)) * time.Second)
		w.fault(r)
	}
	jobs.Wait()
	return models
}

// Even seeds have partitions, restarts and crashes, and every third has strict limits.
func TestRandomWorkloadsKeepThePromises(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		faults, strict := seed%2 == 0, seed%3 == 0
		yaml := fmt.Sprintf(`limits:
  - {name: model, key: org, capacity: %d, refill_rate: %d, strict: %[5]v}
  - {name: account, key: global, capacity: %[3]d, refill_rate: %[4]d, strict: %[5]v}
groups: {llm: [model, account]}`, modelCapacity, modelRate, accountCapacity, accountRate, strict)
		harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
			net.Default(memnet.Link{Delay: 40 * time.Millisecond, Jitter: 10 * time.Millisecond})
			w := &workload{cluster: &cluster{nodes[0].T, net, nodes}, buckets: map[string]*meter{}, served: map[string]int64{}, slowest: map[api.Priority]time.Duration{}}
			models := w.run(rand.New(rand.NewPCG(seed, 0)), faults)
			w.check(models, faults)
		})
	})
}

func (w *workload) check(models int, faults bool) {
	capacities, urgentWithin, batchWithin, leastUse := 1.0, 2*time.Second, 20*time.Second, 0.95
	if faults { // looser bounds: each side of a partition can spend a full bucket, and the missed refill is added when it heals
		capacities, urgentWithin, batchWithin, leastUse = 2, 10*time.Second, 30*time.Second, 0.8
	}
	for name, m := range w.buckets {
		capacity := map[bool]float64{true: accountCapacity, false: modelCapacity}[name == ""]
		if inTransit := 0.2 * m.rate; m.peak > capacities*capacity+inTransit {
			w.Errorf("the bucket %q needed a capacity of %.0f, and has %.0f", name, m.peak, capacity)
		}
	}
	var total int64
	for _, cost := range w.served {
		total += cost
	}
	offered := min(accountCapacity+accountRate*workloadTime.Seconds(), float64(models)*(modelCapacity+modelRate*workloadTime.Seconds()))
	w.Logf("%d models: %.1f%% used, longest waits %v, peak of the account %.0f, by tenant %v", models, 100*float64(total)/offered, w.slowest, w.buckets[""].peak, w.served)
	if float64(total) < leastUse*offered {
		w.Errorf("less than %.0f%% of the limit was used", 100*leastUse)
	}
	if w.slowest[api.PriorityHigh] > urgentWithin || w.slowest[api.PriorityLow] > batchWithin {
		w.Errorf("a job has starved; want at most %v with a high priority, and %v with a low one", urgentWithin, batchWithin)
	}
}
