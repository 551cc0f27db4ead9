package persistence

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const standbyLimits = `
groups: {call: [allowance, total]}
limits:
  - {name: allowance, key: org, counts: tokens, capacity: %d, window: month, strict: %t, then: overage}
  - {name: overage, key: org, counts: tokens, capacity: 10000000, window: lifetime, strict: %t}
  - {name: total, key: org, counts: tokens, capacity: 10000000, window: month, strict: %t}
`

func TestStandbyEqualsTheLedgerAfterCopiesUnderLoad(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 30, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		strictness := random.IntN(3)
		limits := fmt.Sprintf(standbyLimits, oneOf(random, 0, 1000, 6000), strictness > 1, strictness > 0, oneOf(random, false, true))
		harness.Story(t, 3, limits, func(net *memnet.Network, primary []*harness.Operator) {
			standby, machines := harness.Operators(primary[0].T, memnet.New(2), oneOf(random, 1, 1, 2), limits)
			defer harness.StopAll(machines...)
			delay := oneOf[time.Duration](random, 1, 40, 120) * time.Millisecond
			net.Default(memnet.Link{Delay: delay, Jitter: delay / 2})
			t.Logf("%d standby nodes, a delay of %v, and%s", len(standby), delay, limits)

			load := startWorkload(random, primary)
			for end := time.Now().Add(callsFor + 3*time.Second); time.Now().Before(end); {
				time.Sleep(upTo(random, 3*time.Second))
				copyTo(standby[0], primary[0])
			}
			load.Wait()
			time.Sleep(4 * time.Second) // abandoned calls expire
			copyTo(standby[0], primary[0])
			time.Sleep(3 * time.Second)
			load.check("primary", primary[0], primary[0])
			for _, o := range standby {
				load.check("standby", o, primary[0])
			}
		})
	})
}

func copyTo(standby, primary *harness.Operator) {
	standby.Do("POST /-/restore?merge=true", primary.Do("GET /-/backup", ""))
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

func upTo(random *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(most)))
}

// callsFor is the time within which all calls start.
const callsFor = 4 * time.Second

// workload makes calls, and keeps a ledger of what the nodes have acknowledged.
type workload struct {
	sync.WaitGroup
	nodes []*harness.Operator

	mu     sync.Mutex
	ledger map[string]float64 // tokens by customer
}

func startWorkload(random *rand.Rand, nodes []*harness.Operator) *workload {
	c := &workload{nodes: nodes, ledger: map[string]float64{}}
	for _, o := range nodes {
		o.Server()
	}
	customers := oneOf(random, 3, 30, 300)
	for i := range uint64(60) {
		own := rand.New(rand.NewPCG(random.Uint64(), i))
		c.Go(func() {
			time.Sleep(upTo(own, callsFor))
			customer := fmt.Sprint("c", own.IntN(customers))
			used := c.call(own, customer)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.ledger[customer] += float64(used)
		})
	}
	return c
}

// call returns the tokens that the customer has to pay for it.
func (c *workload) call(random *rand.Rand, customer string) (used int) {
	post := func(format string, args ...any) (id string) {
		o, request := oneOf(random, c.nodes...), fmt.Sprintf("POST /v1/"+format, args...)
		status, body := o.Try(request, "")
		var response struct{ ID string }
		if err := json.Unmarshal([]byte(body), &response); err != nil || status > http.StatusAccepted {
			o.T.Errorf("%s: %d %s", request, status, body)
		}
		return response.ID
	}
	used = 1 + random.IntN(900)
	if random.IntN(10) == 0 {
		post("charge/call?org=%s&tokens=%d&idempotency_key=%d", customer, used, random.Uint64())
		return used
	}
	id := post("reserve/call?org=%s&tokens=%d&ttl=%s", customer, oneOf(random, 300, 4000), oneOf(random, "1s", "4s"))
	if random.IntN(10) == 0 {
		return 0
	}
	time.Sleep(upTo(random, oneOf(random, 200*time.Millisecond, 3*time.Second)))
	post("settle/%s?tokens=%d", id, used)
	return used
}

// check compares a node with the ledger, and its division of each chain with that of the primary.
func (c *workload) check(cluster string, o, primary *harness.Operator) {
	for customer, want := range c.ledger {
		overage := tokensUsed(primary, "overage", customer)
		for limit, want := range map[string]float64{"allowance": want - overage, "overage": overage, "total": want} {
			if got := tokensUsed(o, limit, customer); got != want {
				o.T.Errorf("%s of the %s: %s has used %v of %s, want %v", o.Config.Node, cluster, customer, got, limit, want)
			}
		}
	}
}

func tokensUsed(o *harness.Operator, limit, key string) float64 {
	b, err := o.Look(limit, key)
	if err != nil {
		o.T.Fatal(err)
	}
	return b.Used.Tokens()
}
