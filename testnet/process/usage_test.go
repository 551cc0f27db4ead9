package process_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

// gateway reserves tokens for calls of a language model on one node, and settles them there. If
// that node does not respond, it tries the next.
type gateway struct {
	*testing.T
	nodes []*process.Node

	mu    sync.Mutex
	calls []modelCall // the calls that have been settled
}

type modelCall struct {
	used              int64
	reserved, settled answer
}

// answer records which node responded to a request, and when.
type answer struct {
	by *process.Node
	at time.Time
}

const (
	callers      = 20
	estimate     = 10          // tokens that each call reserves
	lastExchange = time.Second // a crash may lose the requests of this last period: a gossip round of 200 ms, plus slack for a busy machine
)

// ask posts to one node after the other until a response has one of the statuses. It returns which
// node responded and when, and the body.
func (g *gateway) ask(first int, path string, statuses ...int) (_ answer, body []byte) {
	for try, end := first, time.Now().Add(soon); time.Now().Before(end); try++ {
		n := g.nodes[try%len(g.nodes)]
		status, body, err := n.Do("POST", path, "")
		for _, want := range statuses {
			if err == nil && status == want {
				return answer{n, time.Now()}, body
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	g.Errorf("nobody answered %s", path)
	return answer{}, nil
}

// call reserves the estimate, and then settles a random usage of up to 25 times as much.
func (g *gateway) call(first int) {
	reserved, body := g.ask(first, fmt.Sprintf("/v1/reserve/llm/acme?cost=%d&ttl=30s", estimate), 200)
	var reservation struct{ ID string }
	if err := json.Unmarshal(body, &reservation); err != nil {
		g.Error(err)
		return
	}
	time.Sleep(rand.N(2 * time.Second))
	used := rand.Int64N(25*estimate + 1)
	settled, _ := g.ask(first, fmt.Sprintf("/v1/settle/%s?used=%d", reservation.ID, used), 200, 202)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls = append(g.calls, modelCall{used, reserved, settled})
}

// usage returns the tokens used by all calls, and by those that the killed node answered just
// before it was killed. Call it at the end of the test, because only the time of the kill shows
// which calls are in doubt.
func (g *gateway) usage(killed *process.Node, at time.Time) (used, uncertain int64) {
	unsent := func(a answer) bool { return a.by == killed && at.Sub(a.at) < lastExchange }
	for _, c := range g.calls {
		used += c.used
		if unsent(c.reserved) || unsent(c.settled) {
			uncertain += c.used
		}
	}
	return used, uncertain
}

// Two gateways share a quota on three nodes. One link is cut for a while, and another node is
// killed. In the end, all nodes must count exactly what was used, except for what the killed node
// had not gossiped yet.
func TestUsageIsCountedThroughACrashAndAPartition(t *testing.T) {
	t.Parallel()
	network := process.NewNetwork(t, 3)
	nodes := three(t, `version: 1
limits: [{name: llm, capacity: 1000000000, window: lifetime}]
api: {require_token: false}
gossip: {lease: 1s, keys: [`+process.GossipKey+`]}
`, network)
	lasts := 16 * time.Second
	if seeds.Long() {
		lasts = time.Minute
	}
	g := &gateway{T: t, nodes: nodes}
	var clients sync.WaitGroup
	began := time.Now()
	for i := range callers {
		clients.Go(func() {
			for time.Since(began) < lasts {
				g.call(1 + i%2)
			}
		})
	}
	at := func(part time.Duration) { time.Sleep(time.Until(began.Add(lasts * part / 8))) }
	at(1)
	network.Cut(0, 1)
	network.Cut(2, 1)
	at(3)
	network.Heal()
	at(5)
	killedAt := time.Now()
	nodes[2].Kill()
	clients.Wait()
	used, uncertain := g.usage(nodes[2], killedAt)

	var shown [2]int64
	t.Cleanup(func() {
		t.Logf("%d tokens were used, %d of them in doubt, and counted are %v", used, uncertain, shown)
	})
	alive := nodes[:2]
	alive[0].Eventually(soon, "counts what was used", func() bool {
		for i, n := range alive {
			var b struct{ Used, Reserved float64 }
			n.Get("/v1/buckets/llm/acme", &b)
			shown[i] = int64(b.Used - b.Reserved)
		}
		// The other nodes may have received a bucket's last takes without the reservations that
		// they belong to, and so cannot refund them.
		return shown[0] == shown[1] && used-uncertain <= shown[0] && shown[0] <= used+callers*estimate
	})
}
