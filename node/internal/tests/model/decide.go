package model

import (
	"cmp"
	"maps"
	"slices"
)

// Cost is the entry of Request.Amounts that holds the number of requests.
const Cost = "cost"

// Request is a take or a reservation, whichever front end it comes through.
type Request struct {
	Target  string // a limit or a group
	Keys    Keys
	Amounts map[string]int64 // the amounts that the caller sends, including Cost
	Size    *Size            // for limits that are sized by callers; nil means the limit's maximum

	Attributes *Attributes // nil if the front end has no attributes, in which case all limits apply
	Repeated   string      // a key that the request has twice, other than a cookie
	Second     Keys        // the second value of a cookie that the request has twice

	Reserve      bool // the request is a reservation, so it may include concurrency limits
	ProbeMissing bool // an amount that is not given costs 0, instead of being invalid
	ClampSize    bool // a size above the maximum, or a rate of 0, becomes the maximum instead of being invalid
	Report       bool // the request accompanies a report of usage, and has no effect on lockouts
	Keyed        bool // the request has an idempotency key

	served bool // the request was sent to a real node, and is not only a prediction
}

// Outcome is the result of a request. When its limits disagree, the highest one applies.
type Outcome int

// The outcomes.
const (
	Allowed Outcome = iota
	RateLimited
	ExceedsCapacity
	Invalid // an error: nothing is taken or counted
	Blocked
)

// String returns the reason that responses give for a denial.
func (o Outcome) String() string {
	return [...]string{"allowed", "rate_limited", "exceeds_capacity", "invalid", "blocked"}[o]
}

// Verdict is what one limit says about a request, before shadow mode is applied.
type Verdict struct {
	Limit    Limit
	Bucket   Bucket // before the request
	Lock     Lock   // before the request
	Outcome  Outcome
	Exempt   bool
	Report   bool  // see Request
	Locked   bool  // an earlier denial has locked the key out
	Unsure   bool  // a real node may answer either Allowed or RateLimited
	Cost     int64 // tokens
	Capacity int64 // tokens, without top-ups
	ToppedUp int64 // tokens
	Level    int64 // the tokens available to this take, in units of Token

	AfterUnsure bool // Level assumes that an earlier, unsure take from this bucket has passed

	// Shares has a verdict for each quota of a chain, with its part of the cost. Capacity, ToppedUp
	// and Level are then sums.
	Shares []Verdict

	stored   Bucket // like Bucket, but with the Used and Margin of a sliding window's token bucket
	held     int64  // what Level lacks for the estimates in other quotas; see holdRoom
	request  Request
	position int // of the request, among those of the decision
}

// Denies reports whether the limit denies the request.
func (v Verdict) Denies() bool {
	return v.Outcome > ExceedsCapacity || v.Outcome != Allowed && !v.Limit.Shadow
}

// Effective returns the capacity with top-ups, in tokens.
func (v Verdict) Effective() int64 { return v.Capacity + v.ToppedUp }

// takes reports whether the cost is taken if the request is allowed.
func (v Verdict) takes() bool { return v.Outcome == Allowed && !v.Exempt && v.Cost > 0 }

// counts reports whether the usage of an allowed request is added to its bucket. A shadow quota
// also counts requests that it would have denied.
func (v Verdict) counts() bool {
	return !v.Exempt && !v.Limit.InFlight && (v.Outcome == Allowed || !v.Limit.UsesRefillClock())
}

// Decision is the result of requests that pass or fail together.
type Decision struct {
	Outcome  Outcome
	Verdicts []Verdict

	keyed bool
}

// Judge decides on requests that pass or fail together, and that a real node has just served. It
// does not take tokens or count the decision; Apply does.
func (m *Model) Judge(requests ...Request) Decision {
	requests = slices.Clone(requests)
	for i := range requests {
		requests[i].served = true
	}
	return m.Predict(requests...)
}

// Predict is Judge for requests that were not sent. Like the API that shows a bucket's state, it
// ignores overflow buckets.
func (m *Model) Predict(requests ...Request) (d Decision) {
	chains := map[int]Request{} // the requests of spending chains, by index in d.Verdicts
	var earlier []Verdict
	for position, r := range requests {
		d.keyed = r.Keyed
		limits := m.Config.Resolve(r.Target)
		if !m.wellFormed(r, limits) {
			return Decision{Outcome: Invalid}
		}
		for _, l := range limits {
			if !l.AppliesTo(r.Attributes) {
				continue
			}
			if l.Shadow && r.lacksKey(l) {
				continue
			}
			for _, r := range r.byKey(l) {
				v := m.judge(r, l, earlier)
				v.request, v.position = r, position
				if l.Then != "" {
					chains[len(d.Verdicts)] = r
				} else {
					v = m.holdRoom(v, r.Keys, nil)
					earlier = append(earlier, v)
				}
				d.Verdicts = append(d.Verdicts, v)
			}
		}
	}
	for i, v := range d.Verdicts {
		if r, ok := chains[i]; ok { // chains are judged last, against what the request's other limits leave
			v = m.judgeChain(r, v, ByQuota(earlier))
			d.Verdicts[i], earlier = v, append(earlier, v)
		}
		if v.Denies() {
			d.Outcome = max(d.Outcome, v.Outcome)
		}
	}
	return d
}

func (m *Model) wellFormed(r Request, limits []Limit) bool {
	settles := m.Config.Limit(r.Target) != nil // a group can only be reserved if it has a concurrency limit or counts an amount
	for _, l := range limits {
		missesKey, needsReservation := r.lacksKey(l) && l.AppliesTo(r.Attributes), l.InFlight && !r.Reserve
		if !l.Shadow && (missesKey || needsReservation) {
			return false
		}
		settles = settles || l.InFlight || l.Counts != ""
	}
	return len(limits) > 0 && (settles || !r.Reserve)
}

// byKey returns a request for each distinct key that r has for a limit.
func (r Request) byKey(l Limit) []Request {
	all := []Request{r}
	for name, value := range r.Second {
		if slices.Contains(l.Key, name) && value != r.Keys[name] {
			other := r
			other.Keys = maps.Clone(r.Keys)
			other.Keys[name] = value
			all = append(all, other)
		}
	}
	return all
}

func (r Request) lacksKey(l Limit) bool {
	return !l.hasKeys(r.Keys) || slices.Contains(l.Key, r.Repeated)
}

// judge returns one limit's verdict on a request. The parameter earlier holds the verdicts so far,
// which may be about the same bucket.
func (m *Model) judge(r Request, l Limit, earlier []Verdict) Verdict {
	size, sizeOK := callerSize(r, l)
	cost, costOK := m.costOf(r, l)
	if l.IsBan() {
		cost = 0
	}
	b := m.getOrCreate(l, r.Keys, size)
	v := Verdict{Limit: l, Report: r.Report, Bucket: m.Visible(b), Lock: m.LockOf(b), Cost: cost, Capacity: m.SizeOf(b).Capacity, ToppedUp: m.ToppedUp(b)}
	if size != nil {
		v.Capacity = size.Capacity
	}
	need := max(1, cost) // a cost of 0 asks whether a token is left
	blocked := m.isBlocked(b)
	canTake := !blocked && sizeOK && need <= v.Effective()
	if r.served && canTake && !l.exempts(r.Keys) {
		b = m.servedBy(b)
		v.Bucket = m.Visible(b)
	}
	b.requested = b.requested || r.served
	v.stored = *b
	v.Level = v.Effective()*Token - m.Used(b)
	for _, e := range earlier {
		if e.Bucket.BucketID == b.BucketID && e.takes() {
			v.Level -= e.Cost * Token
			v.AfterUnsure = v.AfterUnsure || e.Unsure
		}
	}
	switch {
	case blocked:
		v.Outcome = Blocked
	case !l.Shadow && (!sizeOK || !costOK):
		v.Outcome = Invalid
	case l.exempts(r.Keys), !sizeOK, l.InFlight && !r.Reserve: // a shadow limit is skipped where it cannot judge
		v.Exempt = true
		v.Level = v.Effective() * Token
		v.Bucket = Bucket{BucketID: b.BucketID, Keys: b.Keys}
	case v.Capacity == Unlimited:
	case need > v.Effective() && (v.Capacity > 0 || l.Sized):
		v.Outcome = ExceedsCapacity
	case v.locks() && m.Now.Before(v.Lock.AtLeast):
		v.Outcome, v.Locked = RateLimited, true
	case need > v.Effective():
		v.Outcome = RateLimited
	case b.Unknown:
		v.Unsure = true
	case v.Level+v.Bucket.Margin < need*Token:
		v.Outcome, v.Unsure = RateLimited, v.AfterUnsure
	default:
		v.Unsure = v.Level-v.Bucket.Margin < need*Token || v.locks() && m.Now.Before(v.Lock.AtMost)
	}
	return v
}

// callerSize returns the size that a request specifies for a limit, or nil if there is none. ok is
// false if the size is invalid.
func callerSize(r Request, l Limit) (size *Size, ok bool) {
	if !l.Sized || r.Size == nil {
		return nil, true
	}
	clamped := Size{min(r.Size.Capacity, l.Capacity), min(cmp.Or(r.Size.Rate, l.Rate), l.Rate)}
	if clamped != *r.Size && !r.ClampSize {
		return nil, false
	}
	return &clamped, true
}

// costOf returns the tokens that a request needs from a limit.
func (m *Model) costOf(r Request, l Limit) (tokens int64, ok bool) {
	cost, hasCost := r.Amounts[Cost]
	amount, hasAmount := r.Amounts[l.Counts]
	switch {
	case l.InFlight, l.Counts == "" && !hasCost:
		tokens = 1
	case hasAmount:
		tokens = amount
	case l.Counts == "", hasCost && len(m.Config.Resolve(r.Target)) == 1:
		tokens = cost
	case r.ProbeMissing, l.Shadow:
	case hasCost && len(slices.DeleteFunc(slices.Clone(m.Config.Resolve(r.Target)), func(l Limit) bool { return l.Shadow || l.IsBan() })) == 1:
		tokens = cost
	default:
		return 0, false
	}
	return tokens, true
}

// Follow changes an allowed decision into a denial if the real node has denied the request, and a
// verdict that is marked Unsure can explain that.
func (d *Decision) Follow(got Outcome) {
	if d.Outcome == Allowed && got == RateLimited && slices.ContainsFunc(d.Verdicts, Verdict.mayDeny) {
		d.Outcome = RateLimited
	}
}

// mayBeReplay reports whether the leader of strict limits is asked although the cost exceeds the
// capacity. That happens for a request with an idempotency key, because the capacity may have been
// lowered since its first attempt.
func (d *Decision) mayBeReplay() bool { return d.keyed && d.Outcome == ExceedsCapacity }

func (d *Decision) isStrict() bool {
	return slices.ContainsFunc(d.Verdicts, func(v Verdict) bool {
		own := v
		if len(v.Shares) > 0 { // v has the capacity of the whole chain
			own = v.Shares[0]
		}
		enforced := !v.Limit.Shadow && !v.Exempt
		return v.Limit.Strict && enforced && v.Outcome != Invalid && own.Capacity != Unlimited
	})
}

// Left returns a limit's level after the decision, in units of Token.
func (d *Decision) Left(v Verdict) int64 {
	if d.Outcome == Allowed && v.takes() {
		return v.Level - v.Cost*Token
	}
	return v.Level
}

// Warning returns the highest percentage in warn_at that is exceeded at a level, or 0.
func (v Verdict) Warning(level int64) (percent int64) {
	capacity := v.Effective() * Token
	for _, p := range v.Limit.WarnAt {
		if (capacity-level)*100 > capacity*p && !v.Limit.Shadow && !v.Exempt && !v.Limit.IsBan() {
			percent = p
		}
	}
	return percent
}

// Counts is openclaw_token_bucket_takes_total for one limit on one node.
type Counts struct {
	Allowed, Rejected, Shadow int64
	Unsure                    int64 // takes that may be counted under any of the three results, or not at all
}

type counter struct {
	node  int
	limit string
}

// Counts returns what a node has counted for a limit since it started.
func (m *Model) Counts(node int, limit string) Counts { return m.counts[counter{node, limit}] }

// ResetCounts records that a node has restarted.
func (m *Model) ResetCounts(node int) {
	maps.DeleteFunc(m.counts, func(c counter, _ Counts) bool { return c.node == node })
}

// Apply takes the costs of an allowed decision, and counts the decision on a node.
func (m *Model) Apply(node int, d Decision) {
	if d.Outcome == Invalid {
		return
	}
	defer m.countDecision(d)
	for _, v := range d.Verdicts {
		if own := d.alone(v); v.Limit.IsBan() && own.Outcome == RateLimited {
			defer m.noteRetry(own.Verdicts, m.RetryAfter(own))
		}
	}
	if d.Outcome == RateLimited {
		defer m.noteRetry(slices.DeleteFunc(slices.Clone(d.Verdicts), func(v Verdict) bool { return v.Limit.IsBan() }), m.RetryAfter(d))
	}
	m.tallySliding(d)
	m.reach(ChainSplit, len(d.Spent()) > 1)
	for _, v := range ByQuota(d.Verdicts) {
		b, c := m.buckets[v.Bucket.BucketID], m.Counts(node, v.Limit.Name)
		taken := d.Outcome == Allowed && v.takes()
		switch {
		case d.Outcome != Allowed || !v.counts() || v.Cost == 0, !taken && b.Overflow:
		case !taken: // a shadow quota also counts a request that it would have denied, like a charge
			m.adjust(b, v.Cost)
		default:
			b.Used += v.Cost * Token
			m.logTake(b, v.Cost*Token, v.Cost*Token)
			m.noteWrite(b, v.Cost)
			if v.Unsure && v.Limit.Shadow && v.Limit.UsesRefillClock() {
				m.Forget(b, ShadowVerdict)
			}
		}
		m.applyLock(d, v)
		rejectedByOther := d.Outcome > RateLimited && (v.Outcome <= RateLimited || !v.Denies())
		switch {
		case v.Outcome == Invalid: // another limit found the customer blocked
		case rejectedByOther && d.isStrict() && !d.mayBeReplay(): // the request is rejected before the leader is asked
		case v.Unsure && (v.Limit.Shadow || d.Outcome != Allowed):
			c.Unsure++
		case v.Denies():
			c.Rejected++
		case v.Outcome != Allowed:
			c.Shadow++
		case taken, d.Outcome == Allowed && v.Limit.IsBan() && !v.Exempt:
			c.Allowed++
		}
		m.counts[counter{node, v.Limit.Name}] = c
	}
}

// applyLock stores the lockout that a decision leaves on the bucket of one verdict.
func (m *Model) applyLock(d Decision, v Verdict) {
	lock := m.LockAfter(d, v)
	if lock == v.Lock {
		return
	}
	// Another verdict of this decision, or another node at the same moment, may have changed the
	// lockout since v was made.
	if other := m.LockOf(&v.Bucket); other != v.Lock {
		lock.AtLeast = latest(lock.AtLeast, other.AtLeast)
		lock.AtMost = latest(lock.AtMost, other.AtMost)
		lock.RetryBy = latest(lock.RetryBy, other.RetryBy)
		lock.Steps = lock.Steps.join(other.Steps, m.Now)
	}
	m.locks[v.Bucket.anyRate()] = lock
}
