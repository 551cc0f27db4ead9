// Package embedded is the front end for a Go program that embeds a node. Package node forwards to
// it, and documents each call. Like the other front ends, it leaves all rules to package decision.
package embedded

import (
	"cmp"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/middleware"
)

// API serves the calls of one program. It is safe for concurrent use.
type API struct {
	Decisions *decision.Service
	Caller    *audit.Caller // the program, for the audit log; may be nil
	Trust     inbound.Trust
	Headers   headers.Options
	Log       *slog.Logger

	guard   middleware.Guard   // remembers what DecideRequest has logged
	proxies forwarded.Detector // for all middleware
}

// Do carries out a request. With a refund, req is the take that it undoes. If r is not nil,
// conditions are evaluated on it, and it supplies the keys that req lacks.
func (e *API) Do(req *decision.Request, r *http.Request, isRefund bool, res *decision.Result) error {
	if r != nil {
		source := sources.Get().(*inbound.Source)
		defer sources.Put(source)
		source.Bind(req, caller.Direct(r), e.Trust, req.Key == "" && req.Keys == nil)
	}
	if isRefund {
		return e.Decisions.Refund(req, res)
	}
	return e.Decisions.Do(req, res)
}

// Take implements node.Node.Take. A plain take skips the decision service, whose request and result
// would cost as much as the take.
func (e *API) Take(name, text string, cost int64) (d limiter.Decision, err error) {
	err = e.TakeInto(&d, name, text, cost)
	return d, err
}

// TakeInto is Take with the result in d, which must be zero. A caller that passed on the result of
// Take would copy it, which adds a quarter to the time of a take.
func (e *API) TakeInto(d *limiter.Decision, name, text string, cost int64) (err error) {
	takes := e.Decisions.Limiter
	takes.StartGate().WaitToRead() // TryTake records the use
	d.Limit, d.Cost = takes.Store().InForce().Find(name), cost
	if d.Limit == nil || !key.IsBucket(&d.Limit.KeySpec, text) || !takes.TryTake(d, text) {
		*d, err = e.takeSlowly(name, text, cost)
		return err
	}
	if !d.Allowed || d.Untaken {
		takes.LogDenial(d, text, denials.Request{})
	}
	if d.Blocked {
		return d.Limit.Blocked(text)
	}
	return nil
}

func (e *API) takeSlowly(name, text string, cost int64) (limiter.Decision, error) {
	c := newCall(decision.Take, name, text, cost)
	defer calls.Put(c)
	if err := e.doOnOneLimit(c); err != nil {
		return limiter.Decision{}, err
	}
	return c.res.Asks()[0].Decision, c.res.Err()
}

// Reserve implements node.Node.Reserve.
func (e *API) Reserve(name, text string, cost int64, ttl time.Duration) (reserve.Reserved, error) {
	c := newCall(decision.Reserve, name, text, cost)
	defer calls.Put(c)
	c.req.TTL = ttl
	if err := reserve.CheckTTL(ttl); err != nil {
		return reserve.Reserved{}, err
	}
	if err := cmp.Or(e.doOnOneLimit(c), c.res.Err()); err != nil {
		return reserve.Reserved{}, err
	}
	return reserve.Reserved{Take: c.res.Asks()[0].Decision, ID: c.res.ID, Expires: c.res.Expires}, nil
}

// Charge implements node.Node.Charge.
func (e *API) Charge(name, text string, cost int64) (limiter.Bucket, error) {
	c := newCall(decision.Charge, name, text, cost)
	defer calls.Put(c)
	if err := e.doOnOneLimit(c); err != nil {
		return limiter.Bucket{}, err
	}
	return c.res.Buckets[0], nil
}

// Credit implements node.Node.Credit.
func (e *API) Credit(name, text string, tokens int64) (limiter.Decision, error) {
	c := newCall(decision.Credit, name, text, tokens)
	defer calls.Put(c)
	if err := e.doOnOneLimit(c); err != nil {
		return limiter.Decision{}, err
	}
	return c.res.Asks()[0].Decision, nil
}

// Look implements node.Node.Look.
func (e *API) Look(name, text string) (limiter.Bucket, error) {
	c := newCall(decision.Read, name, text, 1)
	defer calls.Put(c)
	if l := e.Decisions.Limit(&c.req); l != nil && l.Sized() { // the bucket that Take uses
		c.req.Size = limit.Size{Capacity: crdt.MaxCapacity}
		c.req.HasSize, c.req.Clamp = true, true
	}
	if err := e.doOnOneLimit(c); err != nil {
		return limiter.Bucket{}, err
	}
	return c.res.Buckets[0], nil
}

// Reset implements node.Node.Reset.
func (e *API) Reset(name, text string) error {
	return e.Decisions.Do(&decision.Request{Op: decision.Reset, Name: name, Key: text, AnyParts: true, Caller: e.Caller}, new(decision.Result))
}

// ResetNamed implements node.Node.ResetNamed.
func (e *API) ResetNamed(name string, keys map[string]string) error {
	args, err := decision.ArgsOf(keys)
	if err != nil {
		return err
	}
	return e.Decisions.Do(&decision.Request{Op: decision.Reset, Name: name, Keys: args, Caller: e.Caller}, new(decision.Result))
}

// call is a request for one limit and one key, and its result. Calls are reused, so that a take
// allocates nothing.
type call struct {
	req decision.Request
	res decision.Result
}

var calls = sync.Pool{New: func() any { return new(call) }}

func newCall(op decision.Op, name, text string, cost int64) *call {
	c := calls.Get().(*call)
	c.req = decision.Request{Op: op, Name: name, Key: text, AnyParts: true, Cost: cost, HasCost: true}
	c.res = decision.Result{}
	return c
}

// doOnOneLimit carries out a call whose result has no room for a group.
func (e *API) doOnOneLimit(c *call) error {
	req := &c.req
	req.Caller = e.Caller
	l := e.Decisions.Limit(req)
	if l == nil {
		return e.Decisions.NotALimit(&decision.Request{Name: req.Name, Set: req.Set})
	}
	isEmptyEstimate := req.Op == decision.Reserve && req.Cost == 0
	if req.Cost < 1 && !isEmptyEstimate || req.Cost > crdt.MaxUsed {
		return api.Refuse("the amount must be an integer from 1 to %d, not %d", crdt.MaxUsed, req.Cost)
	}
	isIgnored := l.Shadow && req.Op == decision.Take
	if l.InFlight && req.Op != decision.Reserve && !isIgnored {
		return api.Refuse("%s is a concurrency limit; acquire it with Reserve and release it with Settle", l.Name)
	}
	return e.Decisions.Do(req, &c.res)
}
