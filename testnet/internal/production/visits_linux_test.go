package production_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
)

const (
	blockedVisitor = "127.0.0.66"
	betweenVisits  = 150 * time.Millisecond
)

// visits are requests to all sites that are judged together. Failing open looks like success, so a
// lawful visit counts as decided only if its response has the caller's proof, and the nodes have
// counted it. Each goes with a visit of a blocked customer.
type visits struct {
	*world
	sites   []*site
	round   int // gives the lawful visitors addresses, and so buckets, of their own
	stopped chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex // guards the tallies
	tallies map[*site]*tally
}

type tally struct {
	sent     int      // visits of each kind
	decided  int      // lawful visits that were served, with the proof
	denied   int      // visits of the blocked customer that got 403 or 429
	passed   int      // those that were served
	problems []string // every other response
}

// newVisits prepares visits to all sites.
func (w *world) newVisits() *visits {
	w.rounds++
	v := &visits{world: w, sites: slices.Clone(w.all), round: w.rounds, stopped: make(chan struct{}), tallies: map[*site]*tally{}}
	for _, s := range w.all {
		v.tallies[s] = new(tally)
	}
	return v
}

func (v *visits) lawfulVisitor(s *site) string { return fmt.Sprintf("127.%d.%d.1", v.round, s.number) }

// start visits each site at a steady rate, however slowly it responds. The sites take turns.
func (v *visits) start() {
	v.running.Go(func() {
		ticker := time.NewTicker(betweenVisits / time.Duration(len(v.sites)))
		defer ticker.Stop()
		for i := 0; ; i++ {
			select {
			case <-ticker.C:
				v.running.Go(func() { v.visit(v.sites[i%len(v.sites)]) })
			case <-v.stopped:
				return
			case <-v.t.Context().Done():
				return
			}
		}
	})
}

// stop waits for the responses that are still due.
func (v *visits) stop() {
	close(v.stopped)
	v.running.Wait()
}

// visit sends a lawful and a blocked visitor at once.
func (v *visits) visit(s *site) {
	began := time.Now().Format("15:04:05.000") // to find it in the logs
	var blocked response
	var both sync.WaitGroup
	both.Go(func() { blocked = s.get(blockedVisitor) })
	lawful := s.get(v.lawfulVisitor(s))
	both.Wait()

	v.mu.Lock()
	defer v.mu.Unlock()
	n := v.tallies[s]
	n.sent++
	if lawful.status == http.StatusOK && lawful.proven {
		n.decided++
	} else {
		n.problems = append(n.problems, fmt.Sprintf("%s lawful: %+v", began, lawful))
	}
	switch blocked.status {
	case http.StatusForbidden, http.StatusTooManyRequests:
		n.denied++
		return
	case http.StatusOK:
		n.passed++
	}
	n.problems = append(n.problems, fmt.Sprintf("%s blocked: %+v", began, blocked))
}

// judge runs a subtest for each site: nodes have decided at least so many percent of the visits of
// each kind, and no blocked one has passed.
func (v *visits) judge(prefix string, percent int) {
	counted := v.counted()
	for _, s := range v.sites {
		v.t.Run(prefix+s.name, func(t *testing.T) {
			n := v.tallies[s]
			t.Logf("of %d lawful visits, %d were decided and the nodes counted %d; of as many blocked ones, %d were denied and %d passed",
				n.sent, n.decided, counted[s], n.denied, n.passed)
			if n.sent == 0 || n.passed > 0 || 100*min(n.decided, counted[s], n.denied) < percent*n.sent {
				t.Errorf("want %d%% decided, and none to pass; the first problems: %q", percent, n.problems[:min(len(n.problems), 6)])
			}
		})
	}
}

// judgeExactly checks that a limit has counted each lawful visit once, as it must while no node fails.
func (v *visits) judgeExactly(limit string, sites []*site) {
	for _, s := range sites {
		if used, sent := v.used(s, limit), v.tallies[s].sent; used != sent {
			v.t.Errorf("%s: %s has counted %d of %d visits", s.name, limit, used, sent)
		}
	}
}

// counted returns how many tokens each site's lawful visitor has used. It gives gossip time to
// bring the counts of the other nodes.
func (v *visits) counted() map[*site]int {
	counted := map[*site]int{}
	end := time.Now().Add(10 * time.Second)
	for _, s := range v.sites {
		for counted[s] = v.used(s, "per-ip"); counted[s] < v.tallies[s].decided && time.Now().Before(end); counted[s] = v.used(s, "per-ip") {
			time.Sleep(200 * time.Millisecond)
		}
	}
	return counted
}

func (v *visits) used(s *site, limit string) int {
	request, err := http.NewRequest(http.MethodGet, v.laptop.urls[0]+"/v1/buckets/"+limit+"/"+v.lawfulVisitor(s), nil)
	must(v.t, err)
	request.Header.Set("Authorization", "Bearer "+v.laptop.token)
	r, err := v.laptop.transport.RoundTrip(request)
	must(v.t, err)
	defer r.Body.Close()
	var bucket api.Bucket
	must(v.t, json.NewDecoder(r.Body).Decode(&bucket))
	return int(math.Round(bucket.Used))
}

type response struct {
	status int
	proven bool
	err    string
}

// get requests the site's page from an address of its machine's loopback network.
func (s *site) get(visitor string) response {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return s.Dial(ctx, s.name, visitor, address)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: time.Minute}
	r, err := client.Get("http://" + siteAddress)
	if err != nil {
		return response{err: err.Error()}
	}
	defer r.Body.Close()
	return response{status: r.StatusCode, proven: s.proof == "" || r.Header.Get(s.proof) != ""}
}
