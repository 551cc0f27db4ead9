package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/seeds"
)

const accountsConfig = `version: 1
cluster: billing
keys: {org: {header: X-Org}}
limits: [{name: quota, key: org, capacity: 100, window: 3650d}]
plans: {pro: {quota: 5000}}
gossip: {lease: 1s}
persist:
`

// billing is a cluster that keeps customers' accounts, and its shared stores if it has any.
type billing struct {
	t       *testing.T
	nodes   []*process.Node
	kv      *kv.Server
	redis   *redis.Server
	client  http.Client
	retries atomic.Int64 // requests that were sent again
	repeats atomic.Int64 // top-ups that had counted before their retry
}

// billingOptions select the cluster. Without KV and Redis, nodes use their disks.
type billingOptions struct {
	nodes         int
	kv, redis     bool
	snapshotEvery time.Duration
}

func newBilling(t *testing.T, o billingOptions) *billing {
	b := &billing{t: t, client: http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}}
	config := accountsConfig + fmt.Sprintf("  snapshot_every: %v\n", o.snapshotEvery)
	if o.kv {
		b.kv = kv.New(kv.Config{Token: "token"})
		server := httptest.NewServer(b.kv)
		t.Cleanup(func() { b.kv.Close(); server.CloseClientConnections(); server.Close() })
		config += fmt.Sprintf("  kv: {backend: cloudflare, account_id: account, namespace_id: namespace, token_env: KV_TOKEN, base_url: %q}\n", server.URL+kv.BasePath)
	} else if o.redis {
		config += "  kv: {backend: none}\n"
	}
	if o.redis {
		b.redis = redis.Start(t, redis.Options{})
		config += fmt.Sprintf("  redis: {url: %q}\n", b.redis.URL())
	}
	for i := range o.nodes {
		options := process.Options{Node: fmt.Sprint("edge-", i+1), Config: config, Env: []string{"KV_TOKEN=token"}, Dir: t.TempDir()}
		if i > 0 {
			options.Join = []string{b.nodes[0].Gossip}
		}
		b.refillCalls(options.Dir)
		b.nodes = append(b.nodes, process.Start(t, options))
	}
	whole(b.nodes)
	return b
}

// refillCalls gives a node a full budget of KV calls, so that its start does not wait for them.
func (b *billing) refillCalls(dir string) {
	if err := kv.Rested(dir); err != nil {
		b.t.Fatal(err)
	}
}

func (b *billing) restart(nodes ...*process.Node) {
	for _, n := range nodes {
		b.refillCalls(n.Dir)
		n.Restart()
	}
}

// write sends a request to random nodes until one acknowledges it. It reports whether one did.
func (b *billing) write(method, path, idempotencyKey string) bool {
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline) && b.t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
		n := b.nodes[rand.IntN(len(b.nodes))]
		status, body := b.send(n, method, path, idempotencyKey)
		if status == 0 || status == http.StatusServiceUnavailable {
			b.retries.Add(1)
			continue
		}
		var response struct {
			Again      bool
			Idempotent *bool
		}
		accepted := status == http.StatusOK && json.Unmarshal(body, &response) == nil
		keyIgnored := idempotencyKey != "" && response.Idempotent != nil && !*response.Idempotent
		if !accepted || keyIgnored {
			b.t.Errorf("%s: %s %s: %d %s", n.Node, method, path, status, body)
			return false
		}
		if response.Again {
			b.repeats.Add(1)
		}
		return true
	}
	b.t.Errorf("%s %s was never acknowledged", method, path)
	return false
}

// send returns the status 0 if there was no response.
func (b *billing) send(n *process.Node, method, path, idempotencyKey string) (status int, body []byte) {
	r, err := http.NewRequest(method, "http://"+n.HTTP+path, nil)
	if err != nil {
		b.t.Error(err)
		return 0, nil
	}
	r.Header.Set("Authorization", "Bearer "+n.Token())
	if idempotencyKey != "" {
		r.Header.Set("Idempotency-Key", idempotencyKey)
	}
	response, err := b.client.Do(r)
	if err != nil {
		return 0, nil
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return 0, nil
	}
	return response.StatusCode, body
}

const writesPerCustomer = 4

// setUp gives a customer a plan, top-ups of 7 and 500, and a block.
func (b *billing) setUp(org string) bool {
	return b.write("PUT", "/-/plans/org="+org+"?plan=pro", "") &&
		b.write("POST", "/v1/topup/quota/"+org+"?tokens=7", "first") &&
		b.write("POST", "/v1/topup/quota/"+org+"?tokens=500", "second") &&
		b.write("PUT", "/-/plans/org="+org+"?blocked=unpaid", "")
}

// isSetUp reports whether a customer's usage shows exactly what setUp writes.
func isSetUp(u api.Usage) bool {
	if len(u.Customers) != 1 || len(u.Limits) != 1 {
		return false
	}
	return u.Customers[0].Plan == "pro" && u.Customers[0].Blocked == "unpaid" && u.Limits[0].ToppedUp == 507
}

// hasAll fails the test unless every node comes to show exactly what setUp wrote for these customers.
func (b *billing) hasAll(when string, orgs []string) {
	b.t.Helper()
	for _, n := range b.nodes {
		deadline := time.Now().Add(soon)
		for i := 0; i < len(orgs); {
			var u api.Usage
			switch {
			case n.Get("/v1/usage?org="+orgs[i], &u) && isSetUp(u):
				i++
			case time.Now().After(deadline):
				b.t.Fatalf("%s: %s shows %+v for %s", when, n.Node, u, orgs[i])
			default:
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
}

// load runs clients that set up new customers. stop lets each finish its customer, and returns all
// of them.
func (b *billing) load() (stop func() (orgs []string)) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var clients sync.WaitGroup
	b.t.Cleanup(clients.Wait)
	done := make([][]string, 4)
	for c := range done {
		clients.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				org := fmt.Sprintf("c%d-%d", c, i)
				if !b.setUp(org) {
					return
				}
				done[c] = append(done[c], org)
				time.Sleep(rand.N(40 * time.Millisecond))
			}
		})
	}
	return func() (orgs []string) {
		cancel()
		clients.Wait()
		for _, some := range done {
			orgs = append(orgs, some...)
		}
		return orgs
	}
}

// Clients write and retry while nodes are killed: one or all at a time, also while they start.
// OPENCLAW_LONG asks for 100 such crashes.
func TestAcknowledgedWritesSurviveKills(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]billingOptions{
		"one node":               {nodes: 1},
		"three nodes":            {nodes: 3},
		"KV fails over to Redis": {nodes: 3, kv: true, redis: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o.snapshotEvery = time.Second
			survivesKills(t, newBilling(t, o), seeds.List(t, 1)[0])
		})
	}
}

func survivesKills(t *testing.T, b *billing, seed uint64) {
	rng, crashes, killed := rand.New(rand.NewPCG(seed, 0)), 6, 0
	if seeds.Long() {
		crashes = 100
	}
	stop := b.load()
	for i := range crashes {
		if b.kv != nil && i%10 == 2 {
			b.kv.Fault(kv.Fault{Op: "put", Kind: []kv.Kind{kv.Failure, kv.Lost, kv.Reset, kv.Partial}[i/10%4]})
		} else if b.kv != nil && i%10 == 9 {
			b.kv.Heal()
		}
		time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
		victims := b.nodes
		if rng.IntN(4) > 0 {
			victims = victims[rng.IntN(len(victims)):][:1]
		}
		for _, n := range victims {
			n.Kill()
			killed++
		}
		b.restart(victims...)
		if rng.IntN(4) > 0 {
			victims[0].Ready(time.Minute)
		}
	}
	orgs := stop()
	for _, n := range b.nodes {
		n.Kill()
	}
	b.restart(b.nodes...)
	whole(b.nodes)
	b.hasAll("after the last crash", orgs)
	t.Logf("%d crashes killed %d processes; %d writes were acknowledged, %d requests were retried, %d retried top-ups had counted before",
		crashes, killed, writesPerCustomer*len(orgs), b.retries.Load(), b.repeats.Load())
	if len(orgs) == 0 {
		t.Error("nothing was written")
	}
	if b.kv == nil {
		return
	}
	b.kv.Heal()
	b.kv.Fault(kv.Fault{Op: "put", Kind: kv.Failure})
	b.setUp("only-in-redis")
	orgs = append(orgs, "only-in-redis")
	for _, n := range b.nodes {
		n.Eventually(soon, "takes a snapshot", n.Snapshot)
	}
	for _, n := range b.nodes {
		n.Kill()
		n.Wipe()
	}
	b.restart(b.nodes...)
	whole(b.nodes)
	b.hasAll("from KV and Redis alone", orgs)
}
