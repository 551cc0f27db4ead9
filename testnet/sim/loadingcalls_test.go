package sim_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/sim"
)

const loadingYAML = `
keys: {user: {header: X-User-ID}}
limits:
  - {name: quota, key: user, capacity: 5, window: lifetime}
  - {name: rate, key: user, capacity: 1, refill_rate: 1/h, lockout: 1h}
  - {name: billed, key: user, capacity: 1000000, window: lifetime}
  - {name: per-user, key: user, capacity: 100, window: lifetime}
plans:
  pro: {rate: {capacity: 100000, refill_rate: 100}}
`

const (
	spentCustomers = 4000 // have used up their quota
	fewCustomers   = 8    // of each other kind: blocked, paying and billed; also the number of subjects
)

// spentKey returns a long key that does not compress.
func spentKey(i int) string {
	random, key := rand.New(rand.NewPCG(uint64(i), 0)), ""
	for range 14 {
		key += fmt.Sprintf("%016x", random.Uint64())
	}
	return key
}

// populate creates the customers.
func (l *loading) populate(m *sim.Machine) {
	for i := range spentCustomers {
		_, err := m.Node.Take("quota", spentKey(i), 5)
		must(l.t, err)
	}
	for i := range fewCustomers {
		l.operate(m, "PUT", fmt.Sprint("/-/plans/user=paying", i), []byte(`{"plan":"pro"}`))
		l.operate(m, "PUT", fmt.Sprint("/-/plans/user=blocked", i), []byte(`{"blocked":"abuse"}`))
	}
	l.log = nil
}

func (l *loading) status(n *inside.Node, method, path, body string) int {
	return l.serve(n, httptest.NewRequest(method, path, strings.NewReader(body))).Code
}

// callAtRandom makes one call. The node must give the right verdict, or decline if it is not ready.
func (l *loading) callAtRandom(name string, n *inside.Node, random *rand.Rand) {
	wasReady := l.isReady(n)
	post := func(what, path, body string, want int) bool {
		got := l.status(n, "POST", path, body)
		l.mu.Lock()
		defer l.mu.Unlock()
		if got == http.StatusServiceUnavailable && !wasReady {
			l.declined++
		} else if got != want {
			kind := fmt.Sprintf("%s got %d from %s (ready: %v)", what, got, name, wasReady)
			l.wrong[kind] = append(l.wrong[kind], l.Now())
		}
		return got == want
	}
	i := random.IntN(fewCustomers)
	switch random.IntN(5) {
	case 0:
		post("a used-up quota", "/v1/take/quota/"+spentKey(random.IntN(spentCustomers)), "", http.StatusTooManyRequests)
	case 1:
		post("a blocked customer", fmt.Sprint("/v1/take/quota/blocked", i), "", http.StatusForbidden)
	case 2:
		post("a paying customer", fmt.Sprint("/v1/take/rate/paying", i), "", http.StatusOK)
	case 3:
		cost := 1 + random.Int64N(100)
		if post("a charge", fmt.Sprintf("/v1/charge/billed/c%d?cost=%d", i, cost), "", http.StatusOK) {
			l.charged[i].Add(cost)
		}
	case 4:
		if post("a vote", fmt.Sprint("/v1/ratings/s", i), fmt.Sprintf(`{"vote":1,"rater":"r%d"}`, random.Uint64()), http.StatusOK) {
			l.voted[i].Add(1)
		}
	}
}

// reportCalls fails the test once for each kind of wrong response.
func (l *loading) reportCalls() {
	l.clients.Wait()
	for _, kind := range slices.Sorted(maps.Keys(l.wrong)) {
		at := l.wrong[kind]
		l.t.Errorf("%s %d times, from %v to %v", kind, len(at), at[0].Seconds(), at[len(at)-1].Seconds())
	}
	l.t.Logf("%d calls were declined\n%s", l.declined, strings.Join(l.log, "\n"))
}

// compareWithLedger checks every customer on every node.
func (l *loading) compareWithLedger() {
	l.clients.Wait()
	time.Sleep(5 * time.Second)
	for _, m := range l.members {
		lost := 0
		for i := range spentCustomers {
			if b, err := m.Node.Look("quota", spentKey(i)); err != nil || b.Level > 0 {
				lost++
			}
		}
		if lost > 0 {
			l.t.Errorf("%s has lost %d of %d used-up quotas", m.Name, lost, spentCustomers)
		}
		for i := range fewCustomers {
			var rating struct{ Up int64 }
			must(l.t, json.Unmarshal(l.serve(m.Node, newRequest("GET", fmt.Sprint("/v1/ratings/s", i))).Body.Bytes(), &rating))
			type account struct {
				charged, votes  int64
				paying, blocked int
			}
			got := account{
				l.ask(m.Node, "GET", fmt.Sprint("/v1/buckets/billed/c", i)).Used, rating.Up,
				l.status(m.Node, "POST", fmt.Sprintf("/v1/take/rate/paying%d?cost=2", i), ""),
				l.status(m.Node, "POST", fmt.Sprint("/v1/take/quota/blocked", i), ""),
			}
			if want := (account{l.charged[i].Load(), l.voted[i].Load(), http.StatusOK, http.StatusForbidden}); got != want {
				l.t.Errorf("%s, customer %d: got %+v, want %+v", m.Name, i, got, want)
				break
			}
		}
	}
}
