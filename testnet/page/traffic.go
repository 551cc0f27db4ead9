package page

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/sim"
)

const (
	mostPending    = 10_000 // requests and open reservations; further ones are not sent
	floodPerSecond = 500
)

// traffic is the simulated load. Each request has a goroutine, and also goes to a single node
// without faults, which is the ideal for limits of every kind.
//
// Only the hub calls its methods.
type traffic struct {
	cluster, ideal *local.Testnet
	streams        []*stream
	flood          *stream // nil: no limit suits one
	apis           map[*sim.Machine]endpoint
	sentUntil      time.Duration
	times          float64 // the multiple of the normal load
	flooding       bool

	ctx     context.Context // ends open reservations
	stop    context.CancelFunc
	pending sync.WaitGroup
	places  chan struct{}

	mu       sync.Mutex // guards the rest
	tallies  map[account]tally
	routed   map[counter]uint64 // requests that failed, or that another node answered
	failures map[string]string  // by limit: why the ideal node rejected a request as invalid
}

// account is one customer of one limit.
type account struct{ limit, customer string }

// tally counts the tokens in the responses to an account.
type tally struct {
	judge.Sum
	excess int64 // the most by which Admitted has exceeded Ideal
}

// endpoint is one run of a node, with its HTTP API.
type endpoint struct {
	*inside.Node
	api   http.Handler
	token string
}

// newTraffic starts the ideal node, and assigns the plans of the customers.
func newTraffic(cluster *local.Testnet) (*traffic, error) {
	ideal, err := local.New(local.Config{Regions: []local.Region{{Name: "ideal", Nodes: 1}}, Limits: cluster.Limits(), Endless: true,
		Virtual: cluster.Machines()[0].HTTP == ""})
	if err != nil {
		return nil, err
	}
	t := &traffic{cluster: cluster, ideal: ideal, streams: planStreams(cluster.Limits()), apis: map[*sim.Machine]endpoint{}, sentUntil: cluster.Now(),
		places: make(chan struct{}, mostPending), times: 1, tallies: map[account]tally{}, routed: map[counter]uint64{}, failures: map[string]string{}}
	t.ctx, t.stop = context.WithCancel(context.Background())
	assigned := map[string]bool{}
	for _, s := range t.streams {
		d := &s.limits[0]
		if t.flood == nil && hasCustomers(*d) && !d.Strict && !d.InFlight {
			t.flood = &stream{target: d.Name, limits: s.limits, perSecond: floodPerSecond, amounts: s.amounts}
		}
		if s.plan != "" {
			t.assignPlan(s, assigned)
		}
		if !d.InFlight { // a take of nothing makes the judge watch this bucket after a repair
			cluster.Observed.Note(judge.Take{At: cluster.Now()}, judge.ID{Limit: d.Name, Key: s.bucketKey(d)})
		}
	}
	return t, nil
}

func (t *traffic) assignPlan(s *stream, assigned map[string]bool) {
	names, places := s.limits[0].KeyNames()
	who := strings.ToLower(names[0]) + "=" + s.value(places[0])
	if assigned[who] {
		return
	}
	assigned[who] = true
	body := fmt.Sprintf(`{"plan":%s}`, strconv.Quote(s.plan))
	for _, net := range []*local.Testnet{t.ideal, t.cluster} {
		if _, err := t.endpoint(net, net.Cluster.Machines[0]).call("PUT", "/-/plans/"+url.PathEscape(who), body); err != nil {
			t.fail(s, err)
		}
	}
}

// close waits for the pending requests, and stops the ideal node.
func (t *traffic) close() error {
	t.stop()
	t.pending.Wait()
	return t.ideal.Close()
}

func (t *traffic) endpoint(net *local.Testnet, m *sim.Machine) endpoint {
	if t.apis[m].Node != m.Node {
		handler, _, err := m.Node.Handlers()
		if err != nil {
			handler = http.NotFoundHandler() // each call then fails
		}
		t.apis[m] = endpoint{m.Node, handler, net.OperatorToken}
	}
	return t.apis[m]
}

// call sends a request to the HTTP API without a connection.
func (e endpoint) call(method, path, body string) ([]byte, error) {
	r := httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("Authorization", "Bearer "+e.token)
	w := httptest.NewRecorder()
	e.api.ServeHTTP(w, r)
	if w.Code >= http.StatusBadRequest {
		return nil, fmt.Errorf("%s %s returned %d: %s", method, path, w.Code, w.Body)
	}
	return w.Body.Bytes(), nil
}

// send starts the requests that are due, at the nodes in turn.
func (t *traffic) send() {
	now := t.cluster.Now()
	passed := min(now-t.sentUntil, 2*turnFor).Seconds() // a slow turn causes no burst
	t.sentUntil = now
	for i, s := range t.streams {
		for s.owed += passed * s.perSecond * t.times; s.owed >= 1; s.owed-- {
			s.sent++
			t.start(s, s.customer, i+s.sent)
		}
	}
	if s := t.flood; t.flooding && s != nil {
		for s.owed += passed * s.perSecond; s.owed >= 1; s.owed-- {
			s.sent++
			t.start(s, customer{name: "new-" + strconv.Itoa(s.sent), number: len(t.streams) + s.sent}, s.sent)
		}
	}
}

// route returns the name of the node whose turn it is, and the first node from there on that
// serves. That is nil if none does.
func (t *traffic) route(turn int) (first string, serving *sim.Machine) {
	machines := t.cluster.Cluster.Machines
	first = machines[turn%len(machines)].Name
	for i := range machines {
		if m := machines[(turn+i)%len(machines)]; m.Fit() {
			return first, m
		}
	}
	return first, nil
}

// start sends one request to a node of the cluster and to the ideal node. The two results are
// counted together, so that the sums stay comparable.
func (t *traffic) start(s *stream, c customer, turn int) {
	select {
	case t.places <- struct{}{}:
	default:
		return
	}
	first, m := t.route(turn)
	ideal := t.endpoint(t.ideal, t.ideal.Cluster.Machines[0])
	var at endpoint
	if m != nil {
		at = t.endpoint(t.cluster, m)
	}
	t.pending.Go(func() {
		defer func() { <-t.places }()
		want, err := t.decide(ideal, s, &c)
		if err != nil {
			t.fail(s, err)
			return
		}
		got, err := t.decide(at, s, &c)
		switch {
		case err != nil:
			got = node.Result{}
			t.countRoute(counter{kind: failed})
		case m.Name != first:
			t.countRoute(counter{kind: failedOver, node: first, subject: m.Name})
		}
		t.count(s, &got, &want)
	})
}

func (t *traffic) countRoute(c counter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.routed[c]++
}

// counters returns the numbers of requests that have failed, or have failed over.
func (t *traffic) counters() map[counter]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.routed)
}

// decide makes one request of a stream. It charges a ban for an allowed request, and settles a
// reservation later.
func (t *traffic) decide(e endpoint, s *stream, c *customer) (node.Result, error) {
	if e.Node == nil {
		return node.Result{}, errors.New("no node is running")
	}
	r := node.Request{Limit: s.target, Keys: s.keys(c), Cost: s.amounts[""], Amounts: maps.Clone(s.amounts)}
	delete(r.Amounts, "")
	if len(s.limits) == 1 && len(r.Amounts) > 0 {
		r.Cost = 0
	}
	if s.hold > 0 {
		r.Op, r.TTL = node.OpReserve, 2*longestCall
	}
	result, err := e.Decide(r)
	switch {
	case err != nil || !result.Allowed:
	case s.hold > 0:
		t.pending.Go(func() { t.settle(e, s, result.ID) })
	case len(s.limits) == 1 && s.limits[0].CountWhen != nil:
		r.Op = node.OpCharge
		_, err = e.Decide(r)
	}
	return result, err
}

func (t *traffic) settle(e endpoint, s *stream, id string) {
	select {
	case <-t.ctx.Done():
		return
	case <-time.After(s.hold):
	}
	used := url.Values{}
	for unit, amount := range s.amounts {
		if unit != "" {
			used.Set(unit, strconv.FormatInt(amount, 10))
		}
	}
	_, err := e.call("POST", "/v1/settle/"+id+"?"+used.Encode(), "")
	if err != nil && e.token == t.ideal.OperatorToken { // in the cluster, a fault explains it, and the reservation expires
		t.fail(s, err)
	}
}

func (t *traffic) count(s *stream, got, want *node.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range s.limits {
		d := &s.limits[i]
		who := account{d.Name, s.name}
		sum, tokens := t.tallies[who], max(1, s.amounts[d.Amount])
		if d.InFlight {
			tokens = 1
		}
		sum.Offered += tokens
		if got.Allowed && got.Backup && d.Backup != nil {
			sum.Backup += tokens
		} else if got.Allowed {
			sum.Admitted += tokens
		}
		if want.Allowed {
			sum.Ideal += tokens
		}
		sum.excess = max(sum.excess, sum.Admitted-sum.Ideal)
		t.tallies[who] = sum
	}
}

func (t *traffic) fail(s *stream, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures[s.limits[0].Name] = fmt.Sprintf("The load cannot drive %s as the customer %s: %v", s.target, s.name, err)
}

// total returns the sums of a limit's customers with the largest excess of any, and what the load
// cannot do with the limit.
func (t *traffic) total(limit string) (total tally, remark string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for who, own := range t.tallies {
		if who.limit == limit {
			total.Offered += own.Offered
			total.Admitted += own.Admitted
			total.Backup += own.Backup
			total.Ideal += own.Ideal
			total.excess = max(total.excess, own.excess)
		}
	}
	first := t.streams[slices.IndexFunc(t.streams, func(s *stream) bool { return s.target == limit })]
	if t.failures[limit] == "" && first.fallsShort() {
		return total, "The load is too small to exhaust this limit."
	}
	return total, t.failures[limit]
}

// onPlans returns the streams of a limit whose customers have a plan.
func (t *traffic) onPlans(limit string) []*stream {
	return slices.DeleteFunc(slices.Clone(t.streams), func(s *stream) bool { return s.target != limit || s.plan == "" })
}

// plans returns the figures of the customers of onPlans.
func (t *traffic) plans(limit string) (list []planState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.onPlans(limit) {
		own := t.tallies[account{limit, s.name}]
		list = append(list, planState{own.Admitted, own.Ideal, own.excess})
	}
	return list
}
