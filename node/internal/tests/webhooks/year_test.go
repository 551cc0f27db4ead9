package webhooks

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	gossipTime = 700 * time.Millisecond // the pause between a customer's requests; gossip converges in it, so ordinary quotas are exact too
	faultAfter = 40 * time.Millisecond  // the time from the start of a step to its fault
)

// The nodes run only on these days of each month, because idle virtual time costs CPU time.
var billingDays = []int{1, 11, 21}

// With the config of the guide to metered plans, every decision, invoice and balance equals the
// ledger, and each low balance sells one pack.
func TestAYearOfMeteredPlans(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("takes long, even in virtual time; run go test without -short")
	}
	prices := readPriceList(t)
	seeds.Run(t, 1, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			y := newYear(t, net, prices, seed)
			defer harness.StopAll(y.machines...)
			for month := time.January; month <= time.December; month++ {
				for _, day := range billingDays {
					y.skipTo(time.Date(2001, month, day, 12, 0, 0, 0, time.UTC))
					y.playDay()
				}
			}
			time.Sleep(30 * time.Second) // for events that should not come
			y.step((*customer).recharge)
			y.step((*customer).audit)
			for _, what := range []string{"upgrades", "downgrades", "packs bought", "recharges", "repeated events", "denials", "interrupted requests",
				"invoices with overage", "invoices during a call in overage"} {
				if y.counts[what] < 10 {
					t.Errorf("the year had only %d %s", y.counts[what], what)
				}
			}
			if y.counts["packs sold"] != y.counts["recharges"] {
				t.Errorf("%d low balances sold %d packs", y.counts["recharges"], y.counts["packs sold"])
			}
			t.Log(y.counts)
		})
	})
}

// year is a cluster, its customers, and their billing system.
type year struct {
	t         *testing.T
	net       *memnet.Network
	random    *rand.Rand
	machines  []*harness.Machine
	backends  atomic.Pointer[[]*backend] // those that get requests
	customers map[string]*customer

	mu     sync.Mutex
	counts map[string]int
	events sync.Map // for each ID that the receiver has seen, the function that completes its payment
}

func newYear(t *testing.T, net *memnet.Network, prices *priceList, seed uint64) *year {
	y := &year{t: t, net: net, random: rand.New(rand.NewPCG(seed, 0)), customers: map[string]*customer{}, counts: map[string]int{}}
	pro := prices.Plans["pro"]["monthly"]
	for i := range 200 {
		c := &customer{ledger: ledger{prices: prices}, y: y, random: rand.New(rand.NewPCG(seed, uint64(1+i))), name: fmt.Sprint("org", i),
			billingDay: billingDays[i%len(billingDays)], maxCost: []int64{packSize, pro / 3, pro / 2, pro}[i%4], payments: make(chan string, 100)}
		y.customers[c.name] = c
	}
	net.Default(memnet.Link{Delay: 5 * time.Millisecond})
	y.machines = harness.StartCluster(t, net, 3, func(c *config.Config) {
		*c = fixture.WithFile(t, *c, prices.text)
		c.Webhook, c.WebhookTransport = &config.Webhook{URL: "https://billing.example/edge", Keys: []config.Secret{"hunter2"}}, y
		c.RoundRegion, c.Tick = 200*time.Millisecond, 200*time.Millisecond
	})
	y.machines[0].Config.Join = []string{y.machines[1].Addr, y.machines[2].Addr}
	time.Sleep(10 * time.Second)
	return y
}

func (y *year) count(what string) int {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.counts[what]++
	return y.counts[what]
}

// RoundTrip is the webhook receiver. It sells a pack for each new warning about credits, and
// sometimes fails before the top-up.
func (y *year) RoundTrip(r *http.Request) (*http.Response, error) {
	var event struct {
		Type string
		Data struct{ Limit, Key string }
	}
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		y.t.Error(err)
	}
	status, id := http.StatusNoContent, r.Header.Get("Webhook-Id")
	if event.Type == "quota.warning" && event.Data.Limit == "credits" {
		pay, seen := y.events.LoadOrStore(id, sync.OnceFunc(func() { y.customers[event.Data.Key].payments <- id }))
		if seen {
			y.count("repeated events")
		}
		if !seen && y.count("packs sold")%16 == 0 {
			status = http.StatusInternalServerError
		} else {
			pay.(func())()
		}
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

func (y *year) skipTo(day time.Time) {
	harness.StopAll(y.machines...)
	time.Sleep(time.Until(day))
	harness.StartAll(y.machines...)
	time.Sleep(3 * time.Second)
	var backends []*backend
	for _, m := range y.machines {
		backends = append(backends, &backend{name: m.Config.Node, server: harness.NewOperator(m).Server(), bearer: fixture.OperatorBearer(y.t, &m.Config)})
	}
	y.backends.Store(&backends)
}

func (y *year) playDay() {
	y.step((*customer).audit)
	y.step((*customer).beginCall)
	y.step((*customer).shop)
	var fault sync.WaitGroup
	defer fault.Wait()
	fault.Go(y.fault)
	y.step((*customer).meetFault)
	y.step((*customer).endCall)
	fault.Wait()
	y.step((*customer).recharge)
}

// step lets all customers act at once.
func (y *year) step(act func(*customer)) {
	var all sync.WaitGroup
	for _, c := range y.customers {
		all.Go(func() { act(c) })
	}
	all.Wait()
	if y.t.Failed() {
		y.t.FailNow()
	}
	time.Sleep(gossipTime)
}

// fault crashes, stops or isolates a node for some seconds, most often the coordinator. The node
// gets no more requests on that day.
func (y *year) fault() {
	time.Sleep(faultAfter)
	victim := y.random.IntN(len(y.machines))
	for i, m := range y.machines {
		if coordinates, _ := m.Reservations.Takes.Coordinates(); coordinates && y.random.IntN(2) == 0 {
			victim = i
		}
	}
	backends := slices.Clone(*y.backends.Load())
	backends[victim].down.Store(true)
	backends = slices.Delete(backends, victim, victim+1)
	y.backends.Store(&backends)

	m, others := y.machines[victim], slices.Delete(slices.Clone(y.machines), victim, victim+1)
	kind, length := []string{"crash", "stop", "partition"}[y.random.IntN(3)], time.Duration(1+y.random.IntN(8))*time.Second
	y.t.Logf("%s: %s of %s for %v", time.Now().Format(time.StampMilli), kind, m.Config.Node, length)
	switch kind {
	case "crash":
		m.Crash()
		defer m.Start()
	case "stop":
		m.Stop()
		defer m.Start()
	case "partition":
		harness.Partition(y.net, true, m, others...)
		defer harness.Partition(y.net, false, m, others...)
	}
	time.Sleep(length)
}

// backend is the HTTP API of one run of a node.
type backend struct {
	name, bearer string
	server       http.Handler
	down         atomic.Bool // its responses are lost
}

// serve handles "METHOD PATH [BODY]".
func (b *backend) serve(request string, id []string) (status int, body []byte) {
	words := append(strings.SplitN(request, " ", 3), "")
	r, w := httptest.NewRequest(words[0], words[1], strings.NewReader(words[2])), httptest.NewRecorder()
	r.Header["Authorization"], r.Header["Idempotency-Key"] = []string{b.bearer}, id
	b.server.ServeHTTP(w, r)
	if b.down.Load() {
		return 0, nil
	}
	return w.Code, w.Body.Bytes()
}
