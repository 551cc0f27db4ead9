package decision

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/denials"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// Result is the outcome of a request. It may be reused for the next request, which saves its allocations.
type Result struct {
	Allowed bool
	Reason  api.Reason // why not

	Customer  string // who is blocked, such as org=acme; also set for operations that a block does not stop
	BlockNote string // what the operator wrote

	ID      string // of a reservation that was allowed
	Expires time.Time

	Key KeyStatus // with an idempotency key, each Cost of a credit, a refund or a reset is what that has given back

	Buckets []limiter.Bucket // for each of Asks, after a charge, a top-up or a read

	set     *limit.InForce // names the quotas of chains
	one     [1]limiter.Ask // most requests have one limit
	many    []limiter.Ask
	n       int
	skipped int    // limits whose conditions did not match
	keys    []byte // storage keys of sized limits

	request denials.Request // for the denial log
	applied *bool           // see Applied
	resets  *resetState     // only of a reset

	assumedSecret bool // see AssumedSecret
	unusedSecret  bool // see UnusedSecret
}

// Asks returns what each limit decided.
func (r *Result) Asks() []limiter.Ask {
	if r.n <= 1 {
		return r.one[:r.n]
	}
	return r.many
}

// reset makes room for n limits.
func (r *Result) reset(n int) {
	*r = Result{n: n, many: r.many, keys: r.keys[:0]}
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
	n, allowed := 0, true
	for i := range parts {
		n += parts[i].n
	}
	all.reset(n)
	rest := all.Asks()
	for i := range parts {
		p := &parts[i]
		rest, all.set = rest[copy(rest, p.Asks()):], cmp.Or(all.set, p.set)
		allowed = allowed && (p.Allowed || p.n == 0)
		if all.Customer == "" && slices.ContainsFunc(p.Asks(), func(a limiter.Ask) bool { return a.Blocked }) {
			all.Customer, all.BlockNote = p.Customer, p.BlockNote
		}
	}
	all.conclude(allowed)
	return all
}

func (r *Result) noteBlock(c crdt.Customer) {
	if r.Customer == "" {
		r.Customer, r.BlockNote = c.Name, c.Blocked
	}
}

// conclude sets the outcome. The reason stays empty if none of this result's own limits denies.
func (r *Result) conclude(allowed bool) {
	r.Allowed, r.Reason = allowed, ""
	if !allowed && r.n > 0 {
		r.Reason = ReasonOf(r.Tightest())
	}
}

// allow sets the outcome of an operation that nothing denies, not even a block.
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

// Tightest returns the limit that a response is about: see limiter.Tightest. If all are in shadow mode it is the first, as the caller asked
// for it by name. If all were skipped, it is an empty placeholder.
func (r *Result) Tightest() *limiter.Ask {
	if r.Skipped() {
		r.one[0].Limit, r.one[0].Allowed = noLimit, true
		return &r.one[0]
	}
	return &r.Asks()[r.TightestIndex()]
}

// TightestIndex returns where Tightest is in Asks and Buckets.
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

// Err returns a block or a cost above the capacity as an *api.Refusal, for the front ends that encode these denials as errors. Otherwise it
// returns nil.
func (r *Result) Err() error {
	switch r.Reason {
	case api.ReasonBlocked:
		return api.Blocked(r.Customer, r.BlockNote)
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
		switch a := &asks[i]; {
		case !r.Allowed || a.Limit.Shadow:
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
