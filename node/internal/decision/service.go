// Package decision is the one path from a request to a rate limit decision. Every front end parses
// its protocol into a Request, calls the Service, and encodes the Result. None of them applies a rule.
//
//	resolve     the name to a limit, or to the limits of a group        Request.Set
//	select      the limits whose conditions match                       conditions.go
//	normalize   the key, as each limit counts it                        key.go, hashed.go, shown.go, and package key
//	price       the caller's size, and requests or an amount            cost.go, zero_cost.go
//	block       a blocked customer is denied, whatever follows          limiter.Ask.Prepare
//	exempt      an exempt address is allowed, and nothing is taken      the same
//	capacity    a cost above the customer's capacity is denied          the same
//	take        from all limits or from none                            limiter.Limiter.Draw
//	count       the result, for each limit                              the same
//
// A denial is a Result with a reason. An error means that the request was invalid, or that this
// node cannot serve it now; nothing was taken or counted then.
//
// The other files have one subject each:
//
//	args.go         the named arguments that HTTP and Redis share
//	reservation.go  reserving, settling and renewing
//	reset.go        resets
//	refund.go       undoing a take
//	shadow.go       the exceptions for limits in shadow mode
//	ban.go          limits with count_when, which count after the decision or the response
//	audit.go        audit log events for credits and resets
//	denials.go      the denial log
//	idempotency.go  making a retry count once
//	loading.go      declining a request while the node is loading
//	sequence.go     executing several requests with one call to the leader of strict limits
package decision

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/reserve"
)

// Service makes decisions. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations // may be nil for a front end that only takes, charges and credits
	Start        *startup.Gate         // requests wait here for the node to start; may be nil
}

// set returns the set of limits that decides a request. The first call stores the current set in
// req.Set.
func (s *Service) set(req *Request) *limit.InForce {
	if req.Set == nil {
		if s.Start != nil {
			s.Start.WaitToRead()
		}
		req.Set = s.Limiter.InForce()
	}
	return req.Set
}

// Limits returns the limits that a request names: one, or those of a group. It returns nil for an
// unknown name.
func (s *Service) Limits(req *Request) []*limiter.Limit { return s.set(req).Named(req.Name) }

// Limit returns the limit that a request names, or nil for a group or an unknown name.
func (s *Service) Limit(req *Request) *limiter.Limit { return s.set(req).Find(req.Name) }

// Do decides a request, and overwrites res. A take for a known key allocates nothing, unless the
// key has to be rewritten.
func (s *Service) Do(req *Request, res *Result) error {
	l := s.Limit(req)
	if l != nil && req.isPlainTake() && l.Plain(req.cost()) {
		if req.hasConditions(l) && !l.Rule.Applies(&match.Request{Attributes: req.Attributes}) {
			res.reset(0)
			res.skipped = 1
			return s.Execute(req, res)
		}
		bucket, lossy, err := req.bucketFor(l)
		if err != nil && !l.Shadow {
			s.LogMissingKey(req, err)
			return err
		}
		res.reset(1)
		a := &res.one[0]
		a.Limit = l
		a.Cost = req.cost()
		a.Key = bucket
		if err == nil && !lossy && s.Limiter.TryTake(&a.Decision, bucket) { // the fast path
			if a.Blocked {
				res.noteBlock(a.Limit.Customer(bucket))
			}
			res.conclude(a.Allowed)
			if !a.Allowed || a.Untaken {
				res.request = req.described()
				LogDenials(s, res)
			}
			return nil
		}
	}
	if err := s.Prepare(req, res); err != nil {
		s.LogMissingKey(req, err)
		return err
	}
	err := s.Execute(req, res)
	if err == nil && req.Op.takes() {
		LogDenials(s, res)
		s.count(res)
	}
	return err
}

// isPlainTake reports whether a request is a take without any option that the fast path of Do
// cannot handle.
func (req *Request) isPlainTake() bool {
	if req.Op != Take || req.IdempotencyKey != "" || req.Preflight {
		return false
	}
	return req.Keys == nil && req.Amounts == nil && !req.HasSize
}

// Prepare applies all steps before the take, and overwrites res. It changes nothing else, so a
// front end can validate several requests before it executes any.
func (s *Service) Prepare(req *Request, res *Result) error {
	limits, err := s.resolve(req)
	if err != nil {
		return err
	}
	named := len(limits)
	if req.maySelect(limits) { // most requests need not clear this array
		var selected [crdt.MaxGroupSize]*limiter.Limit
		limits = req.applying(limits, selected[:0])
	}
	res.reset(len(limits))
	res.set = req.Set
	res.skipped = named - len(limits)
	res.request = req.described()
	asks := res.Asks()
	for i, l := range limits {
		asks[i].Limit, asks[i].Report = l, req.Report
		asks[i].Deadline = req.Deadline
	}
	var unpriced error     // the first error in computing the cost for a limit that may not be skipped
	var more []limiter.Ask // one ask for each additional value of a repeated cookie
	for i, l := range limits {
		a := &asks[i]
		var k key.Key
		var err error
		hasOnlyKey := req.Op == Take && req.Source == nil && req.keyAddress == ""
		if !hasOnlyKey || l.Shadow || !key.SetVerbatim(&k, &l.KeySpec, req.Key) {
			k, err = s.keyOf(req, res, l)
		}
		if err != nil && l.Shadow && req.Op.takes() {
			a.Exempt = true
			continue
		}
		if err != nil {
			return err
		}
		err = s.prepareAsk(req, res, a, &k)
		for _, other := range key.Others(&k) {
			more = append(more, limiter.Ask{Deadline: req.Deadline})
			a := &more[len(more)-1]
			a.Limit, a.Report = l, req.Report
			err = cmp.Or(err, s.prepareAsk(req, res, a, &other))
		}
		if !req.maySkip(l) {
			unpriced = cmp.Or(unpriced, err)
		}
	}
	if more != nil {
		res.many = slices.Concat(asks, more)
		res.n = len(res.many)
	}
	if req.mayBeFree() && req.cost() == 0 {
		s.skipFree(res)
	}
	if req.Op.takes() {
		req.markCounting(res)
	}
	if res.Customer != "" && req.Op.takes() {
		// The customer is blocked, so ignore the limits whose cost could not be computed. An error
		// would let the request pass if the caller fails open.
		return nil
	}
	return unpriced
}

// prepareAsk sets the key and the cost of an ask, and applies the customer's plan, block and
// exemption. It returns an error if the cost cannot be determined. It then marks the ask as exempt,
// so that the ask takes nothing, unless the request is a take by a blocked customer, which must
// still be denied.
func (s *Service) prepareAsk(req *Request, res *Result, a *limiter.Ask, k *key.Key) error {
	a.Key = k.Bucket
	err := s.price(req, res, a)
	a.Prepare(s.Limiter, k)
	if a.Blocked {
		res.noteBlock(cmp.Or(a.Limit.AddressBlock(k), a.Limit.CustomerOf(k.Parts())))
	}
	if a.Blocked && req.Op == Charge { // a block does not apply to charges, so it does not end an exemption
		a.Exempt = a.Limit.ExemptsCustomer(k.Parts())
	}
	a.TooLarge = a.TooLarge && err == nil && req.Op.takes()
	if !req.Op.takes() {
		a.Chain = limiter.Chain{}
	}
	if err != nil {
		a.Exempt = !a.Blocked || !req.Op.takes()
	}
	return err
}

// resolve validates a request against its limit or group, and returns the limits that the operation
// applies to.
func (s *Service) resolve(req *Request) ([]*limiter.Limit, error) {
	limits := s.Limits(req)
	if limits == nil {
		return nil, s.NotALimit(req)
	}
	settles := func(l *limiter.Limit) bool { return l.Amount != "" || l.InFlight }
	if isGroup(req, limits) && (req.Op == TopUp || req.Op == Reserve && !slices.ContainsFunc(limits, settles)) {
		return nil, s.NotALimit(req)
	}
	for _, l := range limits {
		if err := l.Unsupported(); err != nil && !req.maySkip(l) {
			return nil, err
		}
		if req.Op == Charge || req.Op == Reset {
			if err := s.Limiter.MayCharge(l); err != nil {
				return nil, err
			}
		}
	}
	if req.Op == Reset && !s.Limiter.CaughtUp() {
		return nil, &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeLoading, Again: true,
			Detail: "this node is still loading its data, so nothing was reset; retry in a second or on another node"}
	}
	if err := req.checkNames(limits); err != nil {
		return nil, err
	}
	if !req.Op.takes() {
		limits = req.withoutKeyless(limits)
	}
	if req.Op == Reset && isGroup(req, limits) {
		return resetByGroup(limits)
	}
	if req.skipsBans(limits) && slices.ContainsFunc(limits, isBan) {
		limits = slices.DeleteFunc(slices.Clone(limits), isBan)
		if len(limits) == 0 {
			return nil, api.Refuse("all limits of the group %q have count_when, which a group's %v skips; name one of them", req.Name, req.Op)
		}
	}
	if req.Op == Charge || req.Op == Credit { // these report finished work, so leave out the concurrency limits of a group
		others := slices.DeleteFunc(slices.Clone(limits), func(l *limiter.Limit) bool { return l.InFlight })
		if len(others) > 0 {
			return others, nil
		}
	}
	return limits, nil
}

func isGroup(req *Request, limits []*limiter.Limit) bool { return limits[0].Name != req.Name }

// NotALimit returns the error for the name of a group where one limit is needed, or for an unknown
// name.
func (s *Service) NotALimit(req *Request) error {
	var members []string
	for _, l := range s.Limits(req) {
		members = append(members, l.Name)
	}
	if members == nil {
		if req.Op != Read && !GateOf(s.Limiter).IsLoading() { // a loading node may not have the limits yet
			RejectionsOf(s.Limiter).UnknownLimit(api.Redact(req.Name))
		}
		return fmt.Errorf("%w %.64q; GET /v1/limits lists the active limits", limiter.ErrUnknownLimit, api.Redact(req.Name))
	}
	if req.Op == Reserve {
		return api.Refuse("the group %q has nothing to settle; give one of its limits counts or in_flight, or reserve one of: %s", req.Name, strings.Join(members, ", "))
	}
	return api.Refuse("%q is a group, but this operation requires a single limit; use one of: %s", req.Name, strings.Join(members, ", "))
}

// Execute carries out a request that Prepare has accepted.
func (s *Service) Execute(req *Request, res *Result) error {
	if s.Start != nil && req.Op != Read {
		s.Start.Use()
	}
	if req.Op == Reset && len(res.Asks()) > 0 {
		res.nothingFound = !slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return s.hasStateToReset(a.Limit, a.Key, req.LockoutOnly) })
	}
	if req.Op == Reset && !req.LockoutOnly {
		return s.resetUsage(req, res)
	}
	return s.execute(req, res)
}

func (s *Service) execute(req *Request, res *Result) error {
	asks := res.Asks()
	done := false
	if req.IdempotencyKey != "" && req.Op != TopUp && req.Op != Read {
		var err error
		kind := [...]limiter.OpKind{
			Take: limiter.OpTake, Reserve: limiter.OpReserve,
			Charge: limiter.OpCharge, Credit: limiter.OpCredit, Reset: limiter.OpReset,
		}[req.Op]
		done, err = s.once(kind, req, res)
		if err != nil || done && req.Op.takes() {
			return err
		}
	}
	op := req.Op
	switch {
	case done:
	case op == Take:
		res.conclude(s.Limiter.Draw(asks))
		s.commitUnlimited(res)
		return nil
	case op == Reserve:
		return s.reserve(req, res)
	case op == Credit:
		if err := s.credit(audit.Credit, req, asks); err != nil {
			return err
		}
	case op == Reset:
		if err := s.reset(req, asks); err != nil {
			return err
		}
	case op == Charge:
		if err := s.charge(req, res); err != nil {
			return err
		}
	}
	res.allow()
	if req.Op != Credit {
		s.Refresh(res)
	}
	if req.Op == Charge {
		s.sumChains(res)
	}
	return nil
}

// TakeAll executes several prepared takes as one: all are allowed, or none takes anything. It
// returns the result of the whole.
func (s *Service) TakeAll(parts []Result) Result {
	all := Join(parts)
	asks := all.Asks()
	all.conclude(s.Limiter.Draw(asks))
	for i := range parts {
		p := &parts[i]
		asks = asks[copy(p.Asks(), asks):]
		p.conclude(all.Allowed)
		if p.Reason == "" {
			p.Reason = all.Reason
		}
		s.count(p)
	}
	s.commitAllUnlimited(parts)
	s.logDenialsOfAll(&all, parts)
	return all
}

// Undecide turns a prepared result into a denial with the reason undecided, for a front end that
// has to report it beside other results.
func (s *Service) Undecide(res *Result) {
	asks := res.Asks()
	for i := range asks {
		a := &asks[i]
		a.Allowed = false
		a.Blocked = false
		a.Undecided = true
		s.Limiter.Waits(&a.Decision)
	}
	res.conclude(false)
}

// Refresh reads the buckets of a result again, and updates the remaining tokens and the wait times
// of its asks.
func (s *Service) Refresh(res *Result) {
	asks := res.Asks()
	res.Buckets = make([]limiter.Bucket, len(asks))
	for i := range asks {
		a := &asks[i]
		res.Buckets[i] = s.Bucket(a.Limit, a.Key)
		a.Limit, a.Level = res.Buckets[i].Limit, res.Buckets[i].Level
		if a.Chain.Summed {
			limiter.ReadChain(s.Limiter, a)
		} else {
			s.Limiter.WaitsOf(a)
		}
	}
}

// Bucket reads one bucket, including usage that the leader of strict limits has yet to charge. A
// concurrency limit has no bucket, so its running calls are shown as used tokens.
func (s *Service) Bucket(l *limiter.Limit, key string) limiter.Bucket {
	b := s.bucket(l, key)
	b.Debt = s.Limiter.WithoutEstimates(l, key, b.Debt)
	return b
}

func (s *Service) bucket(l *limiter.Limit, key string) limiter.Bucket {
	if !l.InFlight && s.Reservations != nil && s.Limiter.HasStrict() {
		return s.Reservations.LookWithUnpaid(l, key)
	}
	if !l.InFlight || s.Reservations == nil {
		return s.Limiter.LookAt(l, key)
	}
	running := crdt.Milli(s.Reservations.Reserved(l, key)) * crdt.Token
	return limiter.Bucket{Limit: l, Level: crdt.Milli(s.Limiter.MaxInFlight(l))*crdt.Token - running, Used: running}
}
