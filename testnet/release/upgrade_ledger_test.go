package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
)

const ledgerConfig = `compatibility_level: 2
version: 1
gossip: {voters: 3}
keys: {org: {header: X-Org}}
limits:
  - {name: quota, key: org, capacity: 1000, window: lifetime}
  - {name: credits, key: org, capacity: 0, strict: true}
  - {name: votes, capacity: 1000, refill_rate: 1000}
ratings: {limit: votes}
plans: {pro: {quota: 5000}, max: {quota: 9000}}
`

// balance is what a node shows of a customer.
type balance struct {
	plan              string
	used, reserved    float64 // of the limit quota; used includes reserved
	toppedUp, credits float64 // bought and left, of the limit credits
}

// ledger trades with a cluster, and records what its nodes must show.
type ledger struct {
	t        *testing.T
	nodes    []*process.Node
	requests int // also selects the node for the next one

	balances map[string]balance // by customer
	open     map[string]string  // the ID of each customer's open reservation
	votes    rating
}

// send makes a request that must succeed, on another node than the previous one.
func (l *ledger) send(format string, args ...any) []byte {
	l.t.Helper()
	l.requests++
	n := l.nodes[l.requests%len(l.nodes)]
	request := fmt.Sprintf(format, args...)
	response, body, err := ask(n, request)
	if err != nil || response.StatusCode > http.StatusAccepted {
		l.t.Fatalf("%s: %s: %s %v", n.Node, request, body, err)
	}
	return body
}

// trade changes everything that is stored about a customer. It settles the reservation of the
// previous call, and leaves another one open.
func (l *ledger) trade(org string) {
	l.t.Helper()
	b := l.balances[org]
	b.plan = map[string]string{"": "pro", "pro": "max", "max": "pro"}[b.plan]
	l.send("PUT /-/plans/org=%s?plan=%s", org, b.plan)

	l.send("POST /v1/topup/credits/%s?tokens=50", org)
	l.send("POST /v1/take/credits/%s?cost=20&idempotency_key=%d", org, l.requests)
	b.toppedUp += 50
	b.credits += 30

	l.send("POST /v1/take/quota/%s?cost=7&ttl=1h&idempotency_key=%d", org, l.requests)
	b.used += 7
	if id, ok := l.open[org]; ok {
		l.send("POST /v1/settle/%s?used=11", id)
		b.used += 11 - b.reserved
	}
	var reservation struct{ ID string }
	if err := json.Unmarshal(l.send("POST /v1/reserve/quota/%s?cost=40&ttl=1h", org), &reservation); err != nil {
		l.t.Fatal(err)
	}
	l.open[org] = reservation.ID
	b.reserved = 40
	b.used += 40
	l.balances[org] = b

	l.send(`POST /v1/ratings/dish {"vote":1,"rater":"%d"}`, l.requests)
	l.send(`POST /v1/ratings/dish {"vote":-1,"rater":"%d"}`, l.requests)
	l.votes.Up++
	l.votes.Down++
}

func (l *ledger) erase(org string) {
	l.t.Helper()
	l.send("POST /-/erase/org=%s", org)
	l.balances[org] = balance{}
	l.check()
}

// check waits until each node shows exactly what the ledger has.
func (l *ledger) check() {
	l.t.Helper()
	for _, n := range l.nodes {
		for org, want := range l.balances {
			var last balance
			n.Eventually(patience, fmt.Sprintf("shows %+v for %s", want, org), func() bool {
				got, ok := readBalance(n, org)
				if got != want && got != last {
					l.t.Logf("%s shows %+v for %s", n.Node, got, org)
				}
				last = got
				return ok && got == want
			})
		}
		n.Eventually(patience, fmt.Sprintf("has the votes %+v", l.votes), func() bool {
			var got rating
			return n.Get("/v1/ratings/dish", &got) && got.Up == l.votes.Up && got.Down == l.votes.Down
		})
	}
}

func readBalance(n *process.Node, org string) (b balance, ok bool) {
	var usage api.Usage
	var quota, credits storedBucket
	ok = n.Get("/v1/usage?org="+org, &usage) && n.Get("/v1/buckets/quota/"+org, &quota) && n.Get("/v1/buckets/credits/"+org, &credits)
	for _, c := range usage.Customers {
		b.plan = c.Plan
	}
	for _, limit := range usage.Limits {
		b.toppedUp += limit.ToppedUp
	}
	b.used = quota.Used
	b.reserved = quota.Reserved
	b.credits = credits.Tokens
	return b, ok
}

// roll restarts each node with a binary, and trades after each restart. One node crashes instead of
// stopping. Its peers have all its usage by then, so nothing may be lost.
func (l *ledger) roll(binary string, crashes int) {
	l.t.Helper()
	for i, n := range l.nodes {
		understood(l.t, n)
		if i == crashes {
			n.Kill()
		} else {
			n.Stop()
		}
		n.Binary = binary
		l.restart(n)
		for _, org := range []string{"ann", "bob"} {
			l.trade(org)
		}
		l.check()
	}
}

// restart starts nodes that do not run, and checks the whole cluster.
func (l *ledger) restart(nodes ...*process.Node) {
	l.t.Helper()
	for _, n := range nodes {
		refillKVCalls(l.t, n.Dir)
		n.Restart()
	}
	whole(l.nodes, 1)
	awaitCoordinator(l.nodes...)
	l.check()
}

// After an upgrade, a rollback and a second upgrade, with a crash in each, a ledger of usage,
// plans, top-ups, reservations and votes is exact, and an erased customer is in no file or store.
func TestLedgerSurvivesAnUpgradeARollbackAndAnotherUpgrade(t *testing.T) {
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	runConcurrently(t, map[string]func(*testing.T){
		"Redis":        func(t *testing.T) { upgradeTwice(t, startStores(t, false), before, today) },
		"KV and Redis": func(t *testing.T) { upgradeTwice(t, startStores(t, true), before, today) },
	})
}

func upgradeTwice(t *testing.T, s *sharedStores, before, today string) {
	const erased = "forget-me" // ends the name of each customer who is erased
	l := &ledger{t: t, balances: map[string]balance{}, open: map[string]string{}}
	l.nodes = startEmptyCluster(func(o process.Options) *process.Node {
		o.Binary = before
		o.Config = ledgerConfig + s.config
		o.Env = []string{"KV_TOKEN=token"}
		o.Dir = t.TempDir()
		o.Hasty = true
		refillKVCalls(t, o.Dir)
		return process.Start(t, o)
	})
	l.restart()
	join := func(orgs ...string) {
		for _, org := range orgs {
			l.trade(org)
		}
		l.check()
		s.fill(l.nodes)
	}

	join("ann", "bob", "1-"+erased, "2-"+erased)
	l.roll(today, 0)
	l.erase("1-" + erased) // the rollback must not bring this customer back

	l.roll(before, 1)
	join("3-" + erased) // the last release writes the retired segments again
	s.expectName(l.nodes, erased, "rating_accounts:a", "rating_bucket:", "rating_plans:c", "rating_bucket:r", "rating_keys:k")
	l.roll(today, 2)

	l.erase("2-" + erased)
	l.erase("3-" + erased)
	s.awaitErasure(l.nodes, erased)

	// The cleanup must have left everything else, on the disks and in the shared stores.
	for _, losesDisks := range []bool{false, true} {
		snapshotAll(l.nodes)
		for _, n := range l.nodes {
			n.Kill()
			if losesDisks {
				n.Wipe()
			}
		}
		l.restart(l.nodes...)
	}
	l.trade("ann")
	l.check()
}
