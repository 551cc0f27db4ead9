package page

import (
	"context"
	"encoding/json"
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

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/sim"
)

const (
	mostPending  = 10_000 // requests and open reservations; further ones are not sent
	bucketsShown = 6      // of each limit
)

// traffic is the load on a user's limits. The flows of package sim cannot carry it: they block on
// strict limits, and their ideal is a token bucket. Here each request has a goroutine, and also
// goes to a single node without faults, which is the ideal for limits of every kind.
//
// Only the hub calls its methods.
type traffic struct {
	cluster, ideal *local.Testnet
	streams        []*stream
	flood          *stream // nil: no limit suits one
	apis           map[*sim.Machine]endpoint
	sentUntil      time.Duration

	ctx     context.Context // ends open reservations
	stop    context.CancelFunc
	pending sync.WaitGroup
	places  chan struct{}

	mu       sync.Mutex // guards sums and failures
	sums     map[string]judge.Sum
	failures map[string]string // by limit: why the ideal node rejected a request as invalid
}

// endpoint is one run of a node, with its HTTP API.
type endpoint struct {
	*inside.Node
	api   http.Handler
	token string
}

func isDemo(limits []crdt.Definition) bool {
	return slices.EqualFunc(limits, local.Limits(), func(a, b crdt.Definition) bool { return a.Same(&b) })
}

// newTraffic starts the ideal node, and assigns the plans of the customers.
func newTraffic(cluster *local.Testnet) (*traffic, error) {
	ideal, err := local.New(local.Config{Regions: []local.Region{{Name: "ideal", Nodes: 1}}, Limits: cluster.Limits(), Endless: true,
		Virtual: cluster.Machines()[0].HTTP == ""})
	if err != nil {
		return nil, err
	}
	t := &traffic{cluster: cluster, ideal: ideal, streams: planStreams(cluster.Limits()), apis: map[*sim.Machine]endpoint{}, sentUntil: cluster.Now(),
		places: make(chan struct{}, mostPending), sums: map[string]judge.Sum{}, failures: map[string]string{}}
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

// perSecond returns the requests per second under the switches of l.
func (t *traffic) perSecond(l *load) (sum float64) {
	for _, s := range t.streams {
		sum += s.perSecond * l.times
	}
	if l.flooding && t.flood != nil {
		sum += t.flood.perSecond
	}
	return sum
}

// send starts the requests that are due, at the nodes in turn.
func (t *traffic) send(l *load) {
	now := t.cluster.Now()
	passed := min(now-t.sentUntil, 2*turnFor).Seconds() // a slow turn causes no burst
	t.sentUntil = now
	up := t.cluster.Up()
	if len(up) == 0 {
		return
	}
	for i, s := range t.streams {
		for s.owed += passed * s.perSecond * l.times; s.owed >= 1; s.owed-- {
			s.sent++
			t.start(s, s.customer, up[(i+s.sent)%len(up)])
		}
	}
	if s := t.flood; l.flooding && s != nil {
		for s.owed += passed * s.perSecond; s.owed >= 1; s.owed-- {
			s.sent++
			t.start(s, customer{name: "new-" + strconv.Itoa(s.sent), number: len(t.streams) + s.sent}, up[s.sent%len(up)])
		}
	}
}

// start sends one request to a node of the cluster and to the ideal node. The two results are
// counted together, so that the sums stay comparable.
func (t *traffic) start(s *stream, c customer, m *sim.Machine) {
	select {
	case t.places <- struct{}{}:
	default:
		return
	}
	at, ideal := t.endpoint(t.cluster, m), t.endpoint(t.ideal, t.ideal.Cluster.Machines[0])
	t.pending.Go(func() {
		defer func() { <-t.places }()
		want, err := t.decide(ideal, s, &c)
		if err != nil {
			t.fail(s, err)
			return
		}
		got, err := t.decide(at, s, &c)
		got.Allowed = got.Allowed && err == nil // the node may have stopped meanwhile
		t.count(s, &got, &want)
	})
}

// decide makes one request of a stream. It charges a ban for an allowed request, and settles a
// reservation later.
func (t *traffic) decide(e endpoint, s *stream, c *customer) (node.Result, error) {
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
		sum, tokens := t.sums[d.Name], max(1, s.amounts[d.Amount])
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
		t.sums[d.Name] = sum
	}
}

func (t *traffic) fail(s *stream, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures[s.limits[0].Name] = fmt.Sprintf("The load cannot drive %s as the customer %s: %v", s.target, s.name, err)
}

// tally returns the totals of a limit, and what the load cannot do with it.
func (t *traffic) tally(limit string) (sum judge.Sum, remark string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := t.streams[slices.IndexFunc(t.streams, func(s *stream) bool { return s.target == limit })]
	if t.failures[limit] == "" && first.fallsShort() {
		return t.sums[limit], "The load is too small to exhaust this limit."
	}
	return t.sums[limit], t.failures[limit]
}

// buckets reads the buckets of the customers on every node. The heavy customer's comes first.
func (t *traffic) buckets(s *sight) (list []bucketState) {
	for _, d := range s.limits {
		shown := 0
		for _, st := range t.streams {
			i := slices.IndexFunc(st.limits, func(own crdt.Definition) bool { return own.Name == d.Name })
			if i < 0 || st.limits[i].Capacity == crdt.Unlimited {
				continue
			}
			shown++
			if shown > bucketsShown || shown > 1 && !hasCustomers(d) {
				break
			}
			list = append(list, t.bucket(&st.limits[i], &st.customer))
		}
	}
	return list
}

func (t *traffic) bucket(d *crdt.Definition, c *customer) bucketState {
	b := bucketState{Limit: d.Name, Key: c.bucketKey(d), Plan: c.plan, Capacity: capacityOf(d)}
	if ideal := t.level(t.ideal, t.ideal.Cluster.Machines[0], d, b.Key); ideal != nil {
		b.Ideal = *ideal
	}
	for _, m := range t.cluster.Cluster.Machines {
		b.Levels = append(b.Levels, t.level(t.cluster, m, d, b.Key))
	}
	return b
}

// level returns the tokens of a bucket on a node, or nil if the node does not serve.
func (t *traffic) level(net *local.Testnet, m *sim.Machine, d *crdt.Definition, key string) *float64 {
	if !m.Fit() {
		return nil
	}
	if d.InFlight { // it has no buckets to look at
		var b api.Bucket
		body, err := t.endpoint(net, m).call("GET", "/v1/buckets/"+d.Name+"/"+url.PathEscape(key), "")
		if err != nil || json.Unmarshal(body, &b) != nil {
			return nil
		}
		free := float64(b.Tokens) - b.Debt // without what a partition withholds
		return &free
	}
	b, err := m.Node.Look(d.Name, key)
	if err != nil {
		return nil
	}
	level := round(float64(b.Level)/float64(crdt.Token), 10)
	return &level
}
