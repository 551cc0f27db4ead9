package release_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// account is what a node shows of a customer.
type account struct {
	plan, blocked string
	toppedUp      float64
}

func parseAccount(body []byte) (a account) {
	var u api.Usage
	if json.Unmarshal(body, &u) != nil {
		return a
	}
	for _, c := range u.Customers {
		a.plan, a.blocked = c.Plan, c.Blocked
	}
	for _, l := range u.Limits {
		a.toppedUp += l.ToppedUp
	}
	return a
}

// biller sets up customers, and sends each write to a different node than the previous one.
type biller struct {
	*balancer
	t    *testing.T
	node int
	want map[string]account
}

func (w *biller) write(request string) bool {
	w.node = (w.node + 1) % len(w.nodes)
	status, body, err := w.ask(w.node, request)
	if err != nil || status != http.StatusOK {
		w.t.Errorf("%s: %d %s %v", request, status, body, err)
	}
	return status == http.StatusOK
}

// awaitAll waits until all nodes that get requests show the wanted account.
func (w *biller) awaitAll(org string, want account) bool {
	for node, deadline := 0, time.Now().Add(patience); node < len(w.nodes); {
		_, body, _ := w.ask(node, "GET /v1/usage?org="+org)
		switch got := parseAccount(body); {
		case got == want:
			node++
		case time.Now().After(deadline):
			w.t.Errorf("%s shows %+v for %s, want %+v", w.nodes[node].Node, got, org, want)
			return false
		default:
			time.Sleep(20 * time.Millisecond)
		}
	}
	return true
}

func (w *biller) setUp(org string, unblock bool) bool {
	plans, topUp := "PUT /-/plans/org="+org, "POST /v1/topup/quota/"+org+"?tokens="
	want := account{"pro", "unpaid", 73}
	hasPlan := w.write(topUp+"3") && w.write(plans+"?plan=pro") && w.write(topUp+"20") && w.awaitAll(org, account{"pro", "", 23})
	ok := hasPlan && w.write(topUp+"50") && w.write(plans+"?blocked=unpaid")
	if ok && unblock {
		ok = w.awaitAll(org, want) && w.write(plans+` {"blocked":""}`)
		want.blocked = ""
	}
	w.want[org] = want
	return ok
}

// Plans, blocks and top-ups are written on old and new nodes throughout an upgrade in which one
// node is rolled back. After each step, all nodes show each of them exactly once.
func TestRollingUpgradeKeepsAccounts(t *testing.T) {
	tier.Integration(t)
	before, today := released.Binary(t, released.Last), process.Binary(t)
	b := &balancer{out: -1}
	for i, region := range regions {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: region, Binary: before, Config: fmt.Sprintf(upgradeConfig, 1, 1000)}
		if i > 0 {
			o.Join = []string{b.nodes[0].Gossip}
		}
		b.nodes = append(b.nodes, process.Start(t, o))
	}
	whole(b.nodes, 1)
	billers := make([]*biller, 6)
	if seeds.Long() {
		billers = make([]*biller, 48)
	}
	for i := range billers {
		billers[i] = &biller{balancer: b, t: t, node: i, want: map[string]account{}}
	}
	for _, step := range []struct {
		node   int
		binary string
	}{{0, today}, {1, today}, {0, before}, {0, today}, {2, today}} {
		whileBilling(t, billers, func() { b.replace(t, step.node, step.binary) })
		customers := 0
		for _, w := range billers {
			for org, want := range w.want {
				customers++
				if t.Failed() || !w.awaitAll(org, want) {
					t.FailNow()
				}
			}
		}
		t.Logf("all nodes agree on %d customers", customers)
	}
	for _, n := range b.nodes {
		understood(t, n)
	}
}

// whileBilling calls f while the billers set up new customers.
func whileBilling(t *testing.T, billers []*biller, f func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for i, w := range billers {
		running.Go(func() {
			for ctx.Err() == nil && w.setUp(fmt.Sprintf("c%d-%d", i, len(w.want)), len(w.want)%2 == 1) {
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	time.Sleep(time.Second) // so that the node has writes to lose
	f()
}
