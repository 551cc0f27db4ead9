package queues

import (
	"context"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestMain(m *testing.M) { harness.Main(m) }

const limits = `
limits:
  - {name: rate, capacity: 10, refill_rate: 10, key: org}
  - {name: strict-rate, capacity: 10, refill_rate: 10, key: org, strict: true}
  - {name: open-rate, capacity: 10, refill_rate: 10, key: org, on_partition: open}
  - {name: locks, capacity: 1, refill_rate: 1, key: org, lockout: 1h}
  - {name: sized, capacity: 100, refill_rate: 100, key: org, sized_by: caller}
  - {name: tokens, capacity: 2000, refill_rate: 1000, key: org, counts: tokens}
  - {name: strict-tokens, capacity: 2000, refill_rate: 1000, key: org, counts: tokens, strict: true}
  - {name: slow, capacity: 100000, refill_rate: 1, key: org}
  - {name: watched, capacity: 1, refill_rate: 1, key: org, shadow: true}
  - {name: slots, capacity: 1, in_flight: true, key: org}
  - {name: quota, capacity: 100000, window: month, key: org}
  - {name: strict-quota, capacity: 100000, window: month, key: org, strict: true}
  - {name: allowance, capacity: 5, window: month, key: org, then: strict-quota}
  - {name: per-user, capacity: 1, refill_rate: 1, key: user}
  - {name: model, capacity: 20, refill_rate: 20, key: org}
  - {name: account, capacity: 10, refill_rate: 10, key: global}
groups: {llm: [model, account], chat: [tokens, slots, per-user], billed: [rate, quota], strict-billed: [rate, strict-quota], chained: [rate, allowance]}
`

// cluster is three nodes with round trips of 80 ms, in virtual time.
type cluster struct {
	*testing.T
	net   *memnet.Network
	nodes []*harness.Operator
}

func play(t *testing.T, story func(c *cluster)) {
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		time.Sleep(2 * time.Second)
		story(&cluster{nodes[0].T, net, nodes})
	})
}

// call is a request that may still be waiting.
type call struct {
	t            *testing.T
	cancel       context.CancelFunc
	done         chan struct{}
	response     *httptest.ResponseRecorder
	began, ended time.Time
}

// start posts to /v1/wait/PATH. Headers are written without X-RateLimit-, as in "Wait: 5s".
func start(on *harness.Operator, path string, headers ...string) *call {
	ctx, cancel := context.WithCancel(context.Background())
	c := &call{t: on.T, cancel: cancel, done: make(chan struct{}), response: httptest.NewRecorder(), began: time.Now()}
	server, r := on.Server(), httptest.NewRequestWithContext(ctx, "POST", "/v1/wait/"+path, nil)
	r.Header.Set("Authorization", fixture.OperatorBearer(on.T, &on.Config))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add("X-RateLimit-"+name, value)
	}
	go func() {
		server.ServeHTTP(c.response, r)
		c.ended = time.Now()
		close(c.done)
	}()
	synctest.Wait()
	return c
}

// want awaits the response, and matches "STATUS RETRY-AFTER BODY".
func (c *call) want(pattern string) *call {
	c.t.Helper()
	<-c.done
	if got := fmt.Sprint(c.response.Code, " ", c.response.Header().Get("Retry-After"), " ", c.response.Body); !regexp.MustCompile(pattern).MatchString(got) {
		c.t.Errorf("after %v: got %swant %s", c.ended.Sub(c.began), got, pattern)
	}
	return c
}

// after checks the virtual seconds that a finished call has taken.
func (c *call) after(least, most float64) *call {
	c.t.Helper()
	if took := c.ended.Sub(c.began).Seconds(); took < least || took > most {
		c.t.Errorf("the call took %.3f s; want %v to %v", took, least, most)
	}
	return c
}

func (c *call) id() string { return fixture.IDOf(c.response.Body.String()) }

// roles returns the owner of the queue of the key acme, and the other nodes.
func (c *cluster) roles(limit string) (owner, a, b *harness.Operator) {
	hash := crdt.HashKey(limit, "acme")
	if len(c.nodes[0].Find(limit).Groups) > 0 {
		hash = 0
	}
	name := crdt.Rendezvous(hash, 3, func(i int) string { return c.nodes[i].Config.Node })
	i := slices.IndexFunc(c.nodes, func(o *harness.Operator) bool { return o.Config.Node == name })
	return c.nodes[i], c.nodes[(i+1)%3], c.nodes[(i+2)%3]
}

func (c *cluster) pause(limit, length string) {
	c.Helper()
	start(c.nodes[0], "pause/"+limit+"/acme", "Wait: "+length).want("^200")
}

// wantOrder checks that all calls are granted, in this order.
func (c *cluster) wantOrder(calls ...*call) {
	c.Helper()
	for i, one := range calls {
		one.want("^200")
		if i > 0 && !one.ended.After(calls[i-1].ended) {
			c.Errorf("call %d was served %v before call %d", i, calls[i-1].ended.Sub(one.ended), i-1)
		}
	}
}

func (c *cluster) wantUsed(limit string, want int64) {
	c.Helper()
	time.Sleep(2 * time.Second)
	for _, n := range c.nodes {
		if b, err := n.Look(limit, "acme"); err != nil || b.Used.Whole() != want {
			c.Errorf("%s: %s has used %v (%v); want %d", n.Config.Node, limit, b.Used.Tokens(), err, want)
		}
	}
}
