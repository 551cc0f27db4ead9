package decision

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

// Result is the outcome of a request. It may be reused for the next request, which saves its
// allocations.
type Result struct {
	Allowed bool
	Reason  api.Reason // why the request was denied

	Customer string // who is blocked, such as org=acme; also set for operations that a block does not stop

	ID      string // ID of the reservation, if one was made
	Expires time.Time

	// Key is the status of the idempotency key. If the key was honored for a credit, a refund or a
	// reset, the Cost of each ask is the number of tokens that were given back.
	Key KeyStatus

	Buckets []limiter.Bucket // the bucket of each ask, after a charge, a top-up or a read

	set      *limit.InForce // used to look up the quotas of spending chains
	one      [1]limiter.Ask // holds the ask if n is 1, as for most requests, without an allocation
	many     []limiter.Ask  // holds the asks if n is above 1
	n        int            // number of asks
	skipped  int            // number of limits that were left out, for example because their conditions did not match
	counting uint64         // a bit for each ask whose count_when the request matches, apart from its outcome
	keys     []byte         // memory for the bucket keys of limits that the caller sizes

	request denials.Request // for the denial log
	applied *bool           // see Applied
	resets  *resetState     // nil unless the request is a reset

	assumedSecret bool // see AssumedSecret
	unusedSecret  bool // see UnusedSecret
	nothingFound  bool // see NothingFound
}

// Asks returns what each limit decided.
func (r *Result) Asks() []limiter.Ask {
	if r.n <= 1 {
		return r.one[:r.n]
	}
	return r.many
}

// reset clears the result, and makes room for n asks. It keeps the allocated memory.
func (r *Result) reset(n int) {
	many, keys := r.many, r.keys[:0]
	*r = Result{} // a literal with values would be built elsewhere, and copied
	r.n = n
	r.many, r.keys = many, keys
	if n > 1 {
		r.many = slices.Grow(r.many[:0], n)[:n]
		clear(r.many)
	}
}

// Of returns the result for a decision that a Limiter has made.
func Of(a limiter.Ask) (r Result) {
	r.n, r.one[0] = 1, a
	r.conclude(a.Allowed)
	return r
}

// Join returns a result with the limits of all parts. It is allowed if they all are.
func Join(parts []Result) (all Result) {
	JoinInto(&all, parts)
	return all
}

// JoinInto is like Join, but overwrites a result and reuses its memory.
func JoinInto(all *Result, parts []Result) {
	n, allowed := 0, true
	for i := range parts {
		n += parts[i].n
	}
	all.reset(n)
	rest := all.Asks()
	for i := range parts {
		p := &parts[i]
		rest = rest[copy(rest, p.Asks()):]
		all.set = cmp.Or(all.set, p.set)
		allowed = allowed && (p.Allowed || p.n == 0)
		if all.Customer == "" && p.Customer != "" && slices.ContainsFunc(p.Asks(), func(a limiter.Ask) bool { return a.Blocked }) {
			all.Customer = p.Customer
		}
	}
	all.conclude(allowed)
}

func (r *Result) noteBlock(c crdt.Customer) {
	r.Customer = cmp.Or(r.Customer, c.Name)
}

// conclude sets Allowed and Reason. A result can be denied because another request of its batch
// was. Reason then stays empty.
func (r *Result) conclude(allowed bool) {
	r.Allowed, r.Reason = allowed, ""
	if !allowed && r.n > 0 {
		r.Reason = ReasonOf(r.Tightest())
	}
}

// allow marks the result and all its asks as allowed. It is for operations that cannot be denied,
// not even by a block.
func (r *Result) allow() {
	r.conclude(true)
	asks := r.Asks()
	for i := range asks {
		asks[i].Allowed, asks[i].Blocked = true, false
	}
}

// ReasonOf returns why one limit denies, or "" if it does not.
func ReasonOf(a *limiter.Ask) api.Reason {
	switch {
	case a.Allowed:
		return ""
	case a.Blocked:
		return api.ReasonBlocked
	case a.TooLarge:
		return api.ReasonExceedsCapacity
	case a.Undecided:
		return api.ReasonUndecided
	}
	return api.ReasonRateLimited
}

// Tightest returns the ask whose limit the response describes: see limiter.Tightest. If all limits
// are in shadow mode, it returns the first, because the caller asked for it by name. If all limits
// were skipped, it returns an empty placeholder.
func (r *Result) Tightest() *limiter.Ask {
	if r.Skipped() {
		r.one[0].Limit, r.one[0].Allowed = noLimit, true
		return &r.one[0]
	}
	return &r.Asks()[r.TightestIndex()]
}

// TightestIndex returns the index of Tightest in Asks and Buckets.
func (r *Result) TightestIndex() int {
	if asks := r.Asks(); len(asks) > 1 {
		t := limiter.Tightest(asks)
		for i := range asks {
			if &asks[i] == t {
				return i
			}
		}
	}
	return 0
}

// Err returns a block or a cost above the capacity as an *api.Refusal, for the front ends that
// encode these denials as errors. Otherwise it returns nil.
func (r *Result) Err() error {
	switch r.Reason {
	case api.ReasonBlocked:
		return api.Blocked(r.Customer)
	case api.ReasonExceedsCapacity:
		a := r.Tightest()
		return api.ExceedsCapacity(a.Limit.Name, a.Cost, r.Terms(a).Capacity.Whole())
	}
	return nil
}

// Warning is a limit whose usage has passed a warn_at threshold.
type Warning struct {
	Limit   string
	Percent int // the highest threshold that was passed
}

// Warnings returns the warnings of an allowed request, one for each limit that is not in shadow mode.
func (r *Result) Warnings() (all []Warning) {
	asks := r.Asks()
	for i := range asks {
		a := &asks[i]
		switch {
		case !r.Allowed || a.Limit.Shadow || isBan(a.Limit):
		case a.Chain.Summed:
			for k, percent := range a.Chain.WarnsAt {
				if percent > 0 {
					all = addWarning(all, quotaAt(r.set, a.Limit, k).Name, percent)
				}
			}
		case a.Limit.WarnAt > 0 && a.Warns():
			all = addWarning(all, a.Limit.Name, a.WarnsAt())
		}
	}
	return all
}

func addWarning(all []Warning, name string, percent uint8) []Warning {
	at := slices.IndexFunc(all, func(w Warning) bool { return w.Limit == name })
	if at < 0 {
		return append(all, Warning{name, int(percent)})
	}
	all[at].Percent = max(all[at].Percent, int(percent))
	return all
}
