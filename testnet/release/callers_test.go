package release_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// balancer spreads requests over nodes.
type balancer struct {
	nodes []*process.Node
	hot   atomic.Int64 // allowed takes from a key that all callers share, and whose limit they exceed

	mu  sync.RWMutex // guards the field out; each request holds a read lock, so taking a node out of service waits for its requests
	out int          // the node that gets no requests; -1: none
}

func (b *balancer) takeOut(node int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.out = node
}

// ask sends a request to the nearest node.
func (b *balancer) ask(nearest int, request string) (status int, body []byte, err error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if nearest == b.out {
		nearest = (nearest + 1) % len(b.nodes)
	}
	answer, body, err := ask(b.nodes[nearest], request)
	if err != nil {
		return 0, nil, err
	}
	return answer.StatusCode, body, nil
}

// caller is a client that records the usage and the votes that the nodes must report in the end.
type caller struct {
	*balancer
	number int // the index of the caller, and of its nearest node

	used     map[string]float64 // by key of the limit "wide"
	votes    map[string][2]int  // up and down, by subject
	open     []reservation
	failures []string
}

type reservation struct{ key, id string }

func newCaller(b *balancer, number int) *caller {
	return &caller{balancer: b, number: number, used: map[string]float64{}, votes: map[string][2]int{}}
}

// run makes some fifty requests a second until ctx ends.
func (c *caller) run(ctx context.Context) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for step := 0; ctx.Err() == nil; step++ {
		key := fmt.Sprintf("caller-%d-%d", c.number, step%60)
		if c.must("POST /v1/take/wide/"+key, nil) {
			c.used[key]++
		}
		if status, body, err := c.ask(c.number, "POST /v1/take/hot/all"); status == http.StatusOK {
			c.hot.Add(1)
		} else if status != http.StatusTooManyRequests {
			c.fail("a take of the hot key", status, body, err)
		}
		switch step % 10 {
		case 0, 5:
			c.vote(step)
		case 2:
			c.reserve(fmt.Sprintf("reserved-%d-%d", c.number, step))
		case 7:
			c.settle()
		}
		<-tick.C
	}
}

func (c *caller) vote(step int) {
	subject, vote, column := fmt.Sprintf("dish-%d-%d", c.number, step/5%13), 1, 0
	if step%3 == 0 {
		vote, column = -1, 1
	}
	if c.must(fmt.Sprintf(`POST /v1/ratings/%s {"vote":%d,"rater":"%d-%d"}`, subject, vote, c.number, step), nil) {
		votes := c.votes[subject]
		votes[column]++
		c.votes[subject] = votes
	}
}

func (c *caller) reserve(key string) {
	var reserved struct{ ID string }
	if c.must("POST /v1/reserve/wide/"+key+"?cost=100&ttl=10m", &reserved) {
		c.open = append(c.open, reservation{key, reserved.ID})
		c.used[key] = 100
	}
}

// settle settles an old reservation. Often the node that made it has been replaced since.
func (c *caller) settle() {
	if len(c.open) < 5 {
		return
	}
	r := c.open[0]
	c.open = c.open[1:]
	if c.must("POST /v1/settle/"+r.id+"?used=30", nil) {
		c.used[r.key] = 30
	}
}

// must sends a request that is within its limit, and reports whether it has succeeded. It decodes
// the response into its last parameter, unless that is nil.
func (c *caller) must(request string, into any) bool {
	status, body, err := c.ask(c.number, request)
	if err == nil && into != nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil || status != http.StatusOK && status != http.StatusAccepted {
		c.fail(request, status, body, err)
		return false
	}
	return true
}

func (c *caller) fail(request string, status int, body []byte, err error) {
	c.failures = append(c.failures, fmt.Sprintf("%s: %d %s %v", request, status, body, err))
}

// differences describes each value in which a node differs from the caller's records.
func (c *caller) differences(n *process.Node) (all []string) {
	for key, want := range c.used {
		var bucket struct{ Used float64 }
		if !n.Get("/v1/buckets/wide/"+key, &bucket) || math.Abs(bucket.Used-want) > 0.01 { // a little is refilled
			all = append(all, fmt.Sprintf("%s: %v tokens of %s are used, want %v", n.Node, bucket.Used, key, want))
		}
	}
	for subject, want := range c.votes {
		var r rating
		if !n.Get("/v1/ratings/"+subject, &r) || r.Up != want[0] || r.Down != want[1] {
			all = append(all, fmt.Sprintf("%s: %s has %d votes for it and %d against it, want %v", n.Node, subject, r.Up, r.Down, want))
		}
	}
	return all
}
