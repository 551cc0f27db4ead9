// Package envoy answers Envoy's rate limit service.
package envoy

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/reserve"
)

// Service answers Envoy's rate limit service. A request's way: ShouldRateLimit finds the rule of
// each descriptor (rules.go), the decision service decides all of them at once, and answer (answer.go) writes
// the statuses down.
//
// All descriptors of a request are one decision: if one is over its limit, none takes anything. (Envoy's own
// service keeps what it took for those before it. So a client that hammers an empty quota would lose its burst, too.)
//
// Where a rule says charge, the hits that a descriptor has of its own are usage that Envoy tells when a response has ended. They
// count, whatever is left and whatever the other descriptors say. Envoy ignores that answer, so a refusal would be lost usage.
//
// A descriptor's own limit (field limit) counts where the rule's limit is sized by callers, up to its configured maximum. Elsewhere all nodes must go by the same
// definition: it has no effect, and the log and a metric say so.
type Service struct {
	Config
	decisions  decision.Service
	start      *startup.Gate
	rules      atomic.Pointer[ruleSet]
	results    *prometheus.CounterVec
	unmatched  map[string]prometheus.Counter // by what is missing
	overridden prometheus.Counter
	allowed    prometheus.Counter // requests
	denied     prometheus.Counter
	noRule     prometheus.Counter // requests to which no limit applies
	exempt     prometheus.Counter
	limits     *limit.Derived[*ratelimitv3.RateLimitResponse_RateLimit]
}

// Config is what the service answers from.
type Config struct {
	Limiter       *limiter.Limiter
	Reservations  *reserve.Reservations // nil: this node splits the charges of strict chains itself
	Gate          *access.Gate
	Address       string // that gRPC listens on
	LegacyHeaders bool   // X-RateLimit-Limit, -Remaining and -Reset too
	UnixReset     bool   // X-RateLimit-Reset is a Unix time
	Logger        *slog.Logger
	Audit         *audit.Log    // for negative hits over gRPC; nil: there is no audit log
	Tokens        *jwt.Verifier // nil: limits that use claims are unsupported
}

// maxDescriptors bounds one request. Envoy sends as many as its route has actions for.
const maxDescriptors = 100

// New registers its metrics.
func New(cfg Config, registry prometheus.Registerer) *Service {
	e := &Service{Config: cfg, decisions: decision.Service{Limiter: cfg.Limiter, Reservations: cfg.Reservations}, unmatched: map[string]prometheus.Counter{}, limits: limit.NewDerived(limitOf),
		results: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_envoy_descriptors_total",
			Help: "Envoy descriptors evaluated, by limit and result.",
		}, []string{"bucket", "result"}),
		overridden: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "openclaw_envoy_overrides_ignored_total",
			Help: "Envoy descriptors whose limit override was ignored because the limit does not set sized_by: caller.",
		}),
	}
	e.start = decision.GateOf(cfg.Limiter)
	missing := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "openclaw_envoy_unmatched_total",
		Help: "Envoy descriptors that were allowed because no domain, rule or limit matched.",
	}, []string{"missing"})
	for _, what := range []string{"domain", "descriptor", "limit"} {
		e.unmatched[what] = missing.WithLabelValues(what)
	}
	requests := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "openclaw_envoy_requests_total",
		Help: "Envoy requests, by result. Requests that only charge or credit are not counted.",
	}, []string{"result"})
	e.allowed, e.denied = requests.WithLabelValues("ok"), requests.WithLabelValues("over_limit")
	unlimited := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "openclaw_envoy_unlimited_requests_total",
		Help: "Envoy requests that were allowed because no limit applies to any of their descriptors, by reason.",
	}, []string{"reason"})
	e.noRule, e.exempt = unlimited.WithLabelValues("no_rule"), unlimited.WithLabelValues("exempt")
	registry.MustRegister(e.results, requests, missing, unlimited, e.overridden)
	return e
}

// Replace puts other rules in force.
func (e *Service) Replace(domains map[string][]config.EnvoyRule) {
	e.rules.Store(newRules(domains, e.results, e.rules.Load()))
}

// ShouldRateLimit is envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit. It returns an
// error only for what Envoy would not send, while the node is loading, and for an unconfirmed credit in a request that no limit denies: where Envoy fails open, an error admits.
func (e *Service) ShouldRateLimit(ctx context.Context, q *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error) {
	if e.start.IsLoading() && !e.start.AwaitData(ctx, nil, patienceOf(ctx)) {
		ctx = startup.WithDeclined(ctx)
	}
	return e.decide(ctx, q, access.Open, func(who access.Who) error { return e.refusal(ctx, who) })
}

// decide answers a request of either transport. charges is who may report usage to a rule with charge.
func (e *Service) decide(ctx context.Context, q *ratelimitv3.RateLimitRequest, charges access.Who, authorize func(access.Who) error) (*ratelimitv3.RateLimitResponse, error) {
	switch n := len(q.GetDescriptors()); {
	case q.GetDomain() == "":
		return nil, status.Error(codes.InvalidArgument, "the domain is empty; set it to envoy.domain from the node's config")
	case n == 0:
		return nil, status.Error(codes.InvalidArgument, "the request has no descriptors; send at least one")
	case n > maxDescriptors:
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d descriptors; the maximum is %d", n, maxDescriptors)
	}
	who := access.Open
	if slices.ContainsFunc(q.Descriptors, func(d *commonv3.RateLimitDescriptor) bool { return d.GetIsNegativeHits() }) {
		who = access.Authorized // they give tokens back, as POST /v1/credit does
	}
	if who > e.Gate.Free {
		if err := authorize(who); err != nil {
			return nil, err
		}
	}
	e.start.AwaitWindow()
	set := e.Limiter.InForce()
	parts, takes := e.match(set, q), make([]decision.Result, len(q.Descriptors))
	deadline := e.deadlineOf(ctx)
	var tokens *tokenState
	for i := range parts {
		p := &parts[i]
		if p.rule == nil {
			continue
		}
		p.result, p.limits = &takes[i], set.Named(p.rule.Limit)
		p.deadline = deadline
		if slices.ContainsFunc(p.limits, usesClaims) {
			if tokens == nil {
				tokens = &tokenState{verifier: e.Tokens}
			}
			p.tokens = tokens
		}
		if err := e.prepare(set, p, hits(p.descriptor, q.HitsAddend)); err != nil {
			return nil, statusOf(err)
		}
		if p.is(decision.Charge) && charges > who {
			if err := authorize(charges); err != nil {
				return nil, err
			}
		}
	}
	if startup.IsDeclined(ctx) {
		return e.decline(parts, takes)
	}
	e.start.Use()
	return e.execute(ctx, parts, takes)
}

// patienceOf returns how long a call may wait for a loading node. It leaves Envoy the time to ask another.
func patienceOf(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline) / 2
	}
	return startup.MaxWait
}

// deadlineOf returns when strict limits deny a call as undecided. Envoy sends its timeout as the
// deadline of the call.
func (e *Service) deadlineOf(ctx context.Context) time.Time {
	if !e.Limiter.HasStrict() {
		return time.Time{}
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return decision.DeadlineFor(time.Until(deadline))
}

// decline answers a prepared request to a loading node, and changes nothing. See decision.Decline.
func (e *Service) decline(parts []part, takes []decision.Result) (*ratelimitv3.RateLimitResponse, error) {
	all, err := e.decisions.DeclineAll(takes)
	if err != nil || !slices.ContainsFunc(parts, func(p part) bool { return p.rule != nil && p.extra == nil }) { // usage must not look counted
		return nil, statusOf(decision.ErrLoading)
	}
	for i := range parts {
		if p := &parts[i]; p.is(decision.Credit) {
			e.decisions.Undecide(p.result)
		}
	}
	return e.answer(parts, &all), nil
}

// execute carries out a prepared request.
func (e *Service) execute(ctx context.Context, parts []part, takes []decision.Result) (*ratelimitv3.RateLimitResponse, error) {
	unconfirmed := e.credit(ctx, parts)
	all := e.decisions.TakeAll(takes)
	denied := !all.Allowed
	if e.charge(parts) || slices.ContainsFunc(parts, func(p part) bool { return p.is(decision.Credit) }) {
		for i := range parts {
			if parts[i].rule != nil {
				takes[i] = *parts[i].result
			}
		}
		all = decision.Join(takes)
	}
	for i := range parts {
		parts[i].count()
	}
	e.countRequest(parts, denied)
	if len(all.Asks()) == 0 {
		e.countUnlimited(parts)
	}
	if unconfirmed != nil && !denied {
		// Other descriptors may have counted, so the caller must not repeat the request. Envoy and
		// gRPC clients do not retry once they have headers. JSON callers get no code of the cause.
		_ = grpc.SendHeader(ctx, nil) // fails for JSON, which has no stream
		return nil, status.Convert(statusOf(unconfirmed)).Err()
	}
	return e.answer(parts, &all), nil
}

// countRequest leaves out a request that only reports usage: Envoy ignores that response.
func (e *Service) countRequest(parts []part, denied bool) {
	switch {
	case !slices.ContainsFunc(parts, func(p part) bool { return p.extra == nil }):
	case denied:
		e.denied.Inc()
	default:
		e.allowed.Inc()
	}
}

// countUnlimited counts a request to which no limit applies.
func (e *Service) countUnlimited(parts []part) {
	hasMatched := func(p part) bool { return p.descriptor != nil }
	if slices.ContainsFunc(parts, hasMatched) {
		e.exempt.Inc()
	} else {
		e.noRule.Inc()
	}
}

// match returns a part for each descriptor. Those that are unmatched, exempt, unlimited or replaced have no rule.
func (e *Service) match(set *limit.InForce, q *ratelimitv3.RateLimitRequest) []part {
	rules, parts := e.rules.Load(), make([]part, len(q.Descriptors))
	var room [8]*rule
	replacing := room[:0] // a rule that is itself replaced still replaces others
	for i, d := range q.Descriptors {
		rule, missing := rules.find(set.Named, q.Domain, d)
		if rule == nil {
			e.unmatched[missing].Inc()
			if missing == "limit" && !e.start.IsLoading() {
				decision.RejectionsOf(e.Limiter).UnknownLimit("")
			}
			continue
		}
		if len(rule.Replaces) > 0 && !slices.Contains(replacing, rule) {
			replacing = append(replacing, rule)
		}
		parts[i] = part{rule: rule, domain: q.Domain, descriptor: d, unlimited: rule.Unlimited}
	}
	for i := range parts {
		p := &parts[i]
		replaces := func(r *rule) bool { return slices.Contains(r.Replaces, p.rule.Limit) }
		if p.rule != nil && (p.rule.Limit == "" || slices.ContainsFunc(replacing, replaces)) {
			p.rule = nil
		}
	}
	return parts
}

// prepare translates a descriptor. Its take is left empty for a credit, and for a charge it only asks whether anything was left.
func (e *Service) prepare(set *limit.InForce, p *part, hits int64) error {
	d := p.descriptor
	req := decision.Request{Set: set, Name: p.rule.Limit, Source: p, Attributes: p, Client: p, Cost: hits, HasCost: true, Missing: decision.MissingIsCost, Clamp: true}
	req.Deadline = p.deadline
	if d.GetLimit() != nil {
		req.Size, req.HasSize = sizeOf(d.GetLimit())
		if !req.HasSize || slices.ContainsFunc(set.Named(req.Name), func(l *limiter.Limit) bool { return !l.Sized() }) {
			e.noteOverride(p.rule)
		}
	}
	switch {
	case hits > 0 && d.IsNegativeHits:
		p.extra = &operation{req: req}
		p.extra.req.Op, p.result = decision.Credit, &p.extra.res
		return e.decisions.Prepare(&p.extra.req, p.result)
	case hits > 0 && p.rule.Charge && d.HitsAddend != nil:
		p.extra = &operation{req: req}
		p.extra.req.Op, req.Cost, req.Report = decision.Charge, 0, true
		if err := e.decisions.Prepare(&p.extra.req, &p.extra.res); err != nil {
			return err
		}
	}
	return e.decisions.Prepare(&req, p.result)
}

// credit carries out the credits of a request, those with a strict limit in one operation. If the coordinator does not confirm it, credit
// returns that error, and marks the credits from the first strict one on as undecided.
func (e *Service) credit(ctx context.Context, parts []part) (err error) {
	sent := false
	for i := range parts {
		p := &parts[i]
		if !p.is(decision.Credit) {
			continue
		}
		p.extra.req.Caller = e.callerOf(ctx)
		switch {
		case err != nil:
		case !p.result.HasStrict():
			err = e.decisions.Execute(&p.extra.req, p.result)
		case !sent:
			err, sent = e.decisions.CreditAll(&p.extra.req, strictCredits(parts[i:])), true
		}
		if err != nil {
			e.decisions.Undecide(p.result)
		}
	}
	return err
}

func strictCredits(parts []part) (results []*decision.Result) {
	for i := range parts {
		if p := &parts[i]; p.is(decision.Credit) && p.result.HasStrict() {
			results = append(results, p.result)
		}
	}
	return results
}

// charge carries out the charges of a request, and tells whether it has any. Those with a strict limit go to the coordinator together,
// except for those of chains, which it has to split.
func (e *Service) charge(parts []part) (found bool) {
	var last *part
	var strict []limiter.Ask
	for i := range parts {
		if p := &parts[i]; p.is(decision.Charge) && e.decisions.ChargeReachesStrict(&p.extra.res) {
			if err := e.decisions.Execute(&p.extra.req, &p.extra.res); err != nil {
				e.Logger.Error("envoy: could not charge a spending chain", "limit", p.rule.Limit, "err", err)
			}
			e.decisions.Refresh(p.result)
			found = true
		} else if p.is(decision.Charge) {
			e.decisions.ChargeHere(&p.extra.req, &p.extra.res)
			e.decisions.Refresh(p.result)
			if found = true; p.extra.res.HasStrict() {
				last, strict = p, append(strict, p.extra.res.Asks()...)
			}
		}
	}
	if last != nil {
		e.Limiter.Share(strict, nil)
		e.decisions.Refresh(last.result) // with the usage that the coordinator has returned
	}
	return found
}

// statusOf returns the gRPC status for an error of the decision service.
func statusOf(err error) error {
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) && refusal.Status == http.StatusServiceUnavailable {
		return unavailableError{err}
	}
	return status.Error(codes.Unimplemented, err.Error()) // a concurrency limit, or a setting that this version does not know
}

// unavailableError has the gRPC status Unavailable, and keeps its cause, whose code the JSON endpoint returns.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error { return e.error }

func (e unavailableError) GRPCStatus() *status.Status {
	return status.New(codes.Unavailable, e.Error())
}

// noteOverride says once for each rule that a limit which Envoy sends has no effect.
func (e *Service) noteOverride(r *rule) {
	e.overridden.Inc()
	if !r.overridden.Swap(true) {
		e.Logger.Warn("envoy: ignoring the limit override in a descriptor; to apply it, set sized_by: caller on the limit, with a capacity and refill_rate at least as large as the override; otherwise remove the override from the Envoy route", "limit", r.Limit, "descriptor", r.shape())
	}
}

// part is what becomes of one descriptor.
type part struct {
	rule       *rule // nil: no limit is for it
	unlimited  bool  // it matched a rule with unlimited
	domain     string
	descriptor *commonv3.RateLimitDescriptor
	result     *decision.Result // that its status shows
	extra      *operation       // a credit or a charge; nil for most
	limits     []*limiter.Limit // of its rule
	tokens     *tokenState      // nil unless one of them uses a claim
	deadline   time.Time        // see Service.deadlineOf
}

type operation struct {
	req decision.Request
	res decision.Result
}

// Key implements decision.KeySource.
func (p *part) Key(l *limiter.Limit) (key.Key, error) {
	if p.rule.Override {
		return key.OfBucket(l.KeySpec, overrideKey(p.domain, p.descriptor.GetEntries())), nil
	}
	if !key.HasClaim(l.KeySpec) {
		return p.rule.key(l, p.descriptor.GetEntries(), p.secretEntry(l)), nil
	}
	return p.claimKey(l), nil
}

// IsGuess implements decision.KeyGuesser. A descriptor without the key shares a bucket with others.
func (p *part) IsGuess(l *limiter.Limit, bucket string) bool {
	for i := range l.Keys {
		if p.rule.fixed && p.rule.entryFor(l, i, p.descriptor.GetEntries()) < 0 {
			return true
		}
	}
	return len(l.Keys) > 0 && (bucket == key.Everyone || strings.Contains(bucket, key.NoValue))
}

func (p *part) is(op decision.Op) bool { return p.extra != nil && p.extra.req.Op == op }

// asks returns what each of its limits decided.
func (p *part) asks() []limiter.Ask {
	if p.rule == nil {
		return nil
	}
	return p.result.Asks()
}

// over tells whether one of its limits refuses.
func (p *part) over() bool {
	return slices.ContainsFunc(p.asks(), func(a limiter.Ask) bool { return !a.Allowed })
}

func (p *part) count() {
	switch {
	case p.rule == nil, p.is(decision.Credit) && !p.result.Allowed:
	case p.is(decision.Credit):
		p.rule.credited.Inc()
	case p.is(decision.Charge):
		p.rule.charged.Inc()
	case p.over():
		p.rule.over.Inc()
	default:
		p.rule.ok.Inc()
	}
}

// hits is how many tokens a descriptor is about. More than any limit has are over the limit, like all that does not fit.
func hits(d *commonv3.RateLimitDescriptor, all uint32) int64 {
	n := max(1, uint64(all))
	if d.HitsAddend != nil {
		n = d.HitsAddend.GetValue()
	}
	return int64(min(n, uint64(crdt.MaxCapacity/crdt.Token)+1))
}

// refusal looks for the token in the call's metadata. Whatever authority a call names, no web page
// has sent it: browsers do not speak gRPC.
func (e *Service) refusal(ctx context.Context, who access.Who) error {
	no := e.Gate.Ask(who, netset.IsLoopback(e.Address), metadataOf(ctx, "authorization"), peerOf(ctx))
	if no == nil {
		return nil
	}
	decision.RejectionsOf(e.Limiter).BadToken()
	if no.Status == http.StatusUnauthorized {
		return status.Error(codes.Unauthenticated, no.Detail)
	}
	return status.Error(codes.PermissionDenied, no.Detail)
}
