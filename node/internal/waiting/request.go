package waiting

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
)

// MaxWait is the longest wait or pause.
const MaxWait = 10 * time.Minute

const maxTenant = 255

var priorities = map[api.Priority]int{api.PriorityHigh: 0, api.PriorityNormal: 1, "": 1, api.PriorityLow: 2}

// Options says where a request waits, and for how long. Errors name the corresponding HTTP headers.
type Options struct {
	api.Queue
	Wait time.Duration // the maximum wait, or the length of a pause

	// The front end sets the following fields to describe the resources that the waiting request holds.
	Bytes  int                              // the memory that the request uses
	Source string                           // the client's address
	Hold   func() (release func(), ok bool) // counts the request's connection as waiting; ok is false if too many are
}

func (o *Options) check() error {
	if o.Wait < time.Millisecond || o.Wait > MaxWait {
		return api.Refuse("%s must be a duration from 1ms to 10m, such as 30s", api.HeaderWait)
	}
	if len(o.Tenant) > maxTenant {
		return api.Refuse("%s can have up to %d bytes, not %d", api.HeaderTenant, maxTenant, len(o.Tenant))
	}
	if _, ok := priorities[o.Priority]; !ok {
		return api.Refuse("%s must be high, normal or low", api.HeaderPriority)
	}
	return nil
}

// bucket identifies a queue. If callers supply a limit's size, all of its buckets for one key share
// a queue.
type bucket struct{ Limit, Key string }

func (b bucket) hash() uint64 { return crdt.HashKey(b.Limit, b.Key) }

func bucketOf(a *limiter.Ask) bucket {
	return bucket{a.Limit.Name, strings.Clone(a.Limit.Shown(a.Key))}
}

// request is a take or a reservation that waits.
type request struct {
	Call      decision.Portable `msgpack:"c"`
	Queue     bucket            `msgpack:"q"`
	Tenant    string            `msgpack:"t,omitempty"`
	Priority  int               `msgpack:"p"`
	Generated bool              `msgpack:"g,omitempty"` // the caller has sent no idempotency key
}

// prepared is a request that has been validated and resolved under the current limits.
type prepared struct {
	req    decision.Request
	res    decision.Result
	queued int // the position of the queue's limit among the asks
	queue  bucket
}

func (p *prepared) ask() *limiter.Ask { return &p.res.Asks()[p.queued] }

// prepare validates a request, and finds the limit that has its queue. For a single limit, queue
// may be empty.
func (s *Service) prepare(req decision.Request, queue string) (*prepared, error) {
	p := &prepared{req: req}
	if err := s.cfg.Decisions.Prepare(&p.req, &p.res); err != nil {
		return nil, err
	}
	var names []string
	for _, l := range s.cfg.Decisions.Limits(&p.req) {
		names = append(names, l.Name)
	}
	if p.queued = slices.IndexFunc(p.res.Asks(), func(a limiter.Ask) bool { return a.Limit.Name == cmp.Or(queue, req.Name) }); p.queued < 0 {
		return nil, api.Refuse("%s must name the limit whose bucket has the queue; use one of: %s", api.HeaderQueue, strings.Join(names, ", "))
	}
	p.queue = bucketOf(p.ask())
	return p, nil
}

// prepareQueue is prepare for a request that only names a queue, and so needs no amounts.
func (s *Service) prepareQueue(req decision.Request, queue string) (*prepared, error) {
	req.Op, req.Missing = decision.Take, decision.MissingIsZero
	if slices.ContainsFunc(s.cfg.Decisions.Limits(&req), func(l *limiter.Limit) bool { return l.InFlight }) {
		req.Op = decision.Reserve
	}
	return s.prepare(req, queue)
}

// claim is what a request waits for in one bucket.
type claim struct {
	bucket bucket
	ask    limiter.Ask
}

// claims returns the request's claims on the buckets that all requests in its queue share.
func (p *prepared) claims() (all []claim) {
	for _, a := range p.res.Asks() {
		if p.isShared(&a) {
			all = append(all, claim{bucketOf(&a), a})
		}
	}
	return all
}

// policies returns the refill policies of the buckets that the request waits for. A strict limit is
// reported as crdt.Quorum, because it also needs a majority.
func (p *prepared) policies() (all []crdt.Policy) {
	for _, c := range p.claims() {
		switch l := c.ask.Limit; {
		case l.Shadow || c.ask.Exempt:
		case l.Strict:
			all = append(all, crdt.Quorum)
		default:
			all = append(all, l.Policy)
		}
	}
	return all
}

// isShared reports whether all requests of the queue use the same bucket of a limit.
func (p *prepared) isShared(a *limiter.Ask) bool {
	return !slices.ContainsFunc(a.Limit.Keys, func(name string) bool { return !decision.HasName(p.ask().Limit.Keys, name) })
}

// isHopeless reports whether the request would be denied no matter how many tokens its buckets have.
func (p *prepared) isHopeless() bool {
	return slices.ContainsFunc(p.res.Asks(), func(a limiter.Ask) bool { return a.Blocked || a.TooLarge && !a.Limit.Shadow })
}

// lostRace reports whether the request was denied only because shared limits lack tokens.
func (p *prepared) lostRace() bool {
	return p.res.Reason == api.ReasonRateLimited &&
		!slices.ContainsFunc(p.res.Asks(), func(a limiter.Ask) bool { return !a.Allowed && (a.Undecided || !p.isShared(&a)) })
}
