package cost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/local"
)

// outcome is the response to a request.
type outcome struct {
	allowed bool
	at      time.Duration // when the caller got it
	err     error
}

// player sends requests to a testnet.
type player struct {
	began   time.Time
	callers sync.WaitGroup

	mu  sync.Mutex // guards net
	net *local.Testnet
}

// play sends all requests to a new testnet while a fault happens, and returns the outcomes by
// target and request. It must be called at the start of a bubble. Each request has its own
// goroutine, so a slow decision delays no other.
func play(ctx context.Context, cfg local.Config, f fault, targets []*target) (outcomes [][]outcome, err error) {
	p := &player{began: time.Now()}
	if p.net, err = local.New(cfg); err != nil {
		return nil, err
	}
	defer func() {
		p.callers.Wait()
		err = errors.Join(err, p.net.Close())
	}()
	if err := assignPlans(ctx, p.net, targets); err != nil {
		return nil, err
	}
	if p.now() > loadStart {
		return nil, fmt.Errorf("the cluster took more than %v to form; shorten the intervals under gossip", loadStart)
	}
	steps := slices.Clone(f.steps)
	for _, t := range targets {
		requests := t.requestsOf(f)
		results := make([]outcome, len(requests))
		outcomes = append(outcomes, results)
		for i, r := range requests {
			steps = append(steps, step{r.at, func(*local.Testnet) error {
				p.callers.Go(func() { p.call(t, r, &results[i]) })
				return nil
			}})
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	for _, s := range steps {
		time.Sleep(s.at - p.now())
		p.mu.Lock()
		err := cmp.Or(ctx.Err(), s.do(p.net))
		p.mu.Unlock()
		if err != nil {
			return nil, err
		}
	}
	return outcomes, nil
}

func (p *player) now() time.Duration { return time.Since(p.began) }

// call makes one request. If it gets a concurrency slot, it holds and then frees it.
func (p *player) call(t *target, r request, out *outcome) {
	ask := node.Request{Limit: t.name, Key: r.key, Cost: t.cost}
	if t.hold > 0 {
		ask.Op, ask.TTL = node.OpReserve, t.hold+10*time.Second
	}
	n := p.route(r)
	if n == nil {
		*out = outcome{at: p.now(), err: errors.New("no node is running")}
		return
	}
	result, err := n.Decide(ask)
	*out = outcome{result.Allowed, p.now(), err}
	if result.ID == "" {
		return
	}
	time.Sleep(t.hold)
	if n := p.route(r); n != nil {
		// If this fails, the slot stays taken until its TTL ends, which is a part of the fault's cost.
		_, _ = n.SettleTogether(result.ID, func(*node.Limit) (int64, error) { return t.cost, nil })
	}
}

// skipSync saves the real time of a sync for each strict decision. No fault here is a power failure.
func skipSync(*os.File) error { return nil }

// route returns the node of the request's region if it is serving, or else that of the next region.
func (p *player) route(r request) *inside.Node {
	p.mu.Lock()
	defer p.mu.Unlock()
	machines := p.net.Cluster.Machines
	for i := range machines {
		if m := machines[(r.region+i)%len(machines)]; m.Fit() {
			m.Node.LogStore().SetSync(skipSync)
			return m.Node
		}
	}
	return nil
}
