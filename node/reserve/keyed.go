package reserve

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limiter"
)

// A request with an idempotency key leaves a record for each of its limits. A retry that finds them repeats the response. One that does not
// is another attempt: when the two meet, the earlier one becomes void, and its owner undoes it. For reservations, see duplicates.go.

// Keyed carries out requests with an idempotency key. It is for use within this module.
type Keyed struct{ R *Reservations }

var (
	errTooManyResets = &api.Refusal{Status: http.StatusServiceUnavailable,
		Detail: "this node remembers its maximum number of quota resets with an idempotency key, each for eight days; nothing was reset"}
	errCannotReset = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "idempotency keys are unavailable while a member runs an older release, so the cleared amount could not be reported; nothing was reset"}
	errCannotRefund = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "idempotency keys are unavailable, because a member runs an older release or this node has no room; nothing was changed; if the take was allowed and its key was ignored, refund it without the key, and otherwise retry"}
	errKeyUndecided = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "the leader of strict limits did not confirm this request; retry it with the same idempotency key"}
)

// requestOf returns what is recorded for one limit of an operation.
func requestOf(kind limiter.OpKind, l *limiter.Limit) reservations.Request {
	if kind == limiter.OpReset && l.Window != crdt.NoWindow {
		return reservations.QuotaReset
	}
	return [...]reservations.Request{limiter.OpTake: reservations.Take, limiter.OpCredit: reservations.Credit, limiter.OpReset: reservations.Reset,
		limiter.OpCharge: reservations.Charge, limiter.OpRefund: reservations.Refund}[kind]
}

func resetsQuota(op *limiter.Operation) bool {
	return slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return requestOf(op.Kind, a.Limit) == reservations.QuotaReset })
}

// Accepts reports whether an operation's key can be honored. If not, the caller carries it out without the key. A caller without a token may fill
// only half of the budget. A refund never loses its key, as it would give back tokens that may not have been taken.
func (k Keyed) Accepts(op *limiter.Operation, hasToken bool) (bool, error) {
	r := k.R
	if upgraded := r.isUpgraded(); !upgraded && op.Kind == limiter.OpRefund {
		return false, errCannotRefund
	} else if !upgraded && resetsQuota(op) {
		return false, errCannotReset
	} else if !upgraded || op.Kind == limiter.OpReserve {
		return upgraded, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	most := r.bounds.keys
	if !hasToken && op.Kind == limiter.OpTake {
		most /= 2
	} else if op.Kind == limiter.OpRefund { // its take may be known only to other nodes
		most = (most + r.bounds.ofPeers().keys) / 2
	}
	for i := range op.Asks {
		switch budget := budgetOf(requestOf(op.Kind, op.Asks[i].Limit)); {
		case r.requests(budget) < most || r.knows(op):
		case op.Kind == limiter.OpRefund:
			return false, errCannotRefund
		case budget == resetsBudget:
			return false, errTooManyResets
		default:
			r.counts.keysIgnored.Add(1)
			return false, nil
		}
	}
	return true, nil
}

// Knows reports whether this node has a record of an operation's key.
func (k Keyed) Knows(op *limiter.Operation) bool {
	k.R.mu.Lock()
	defer k.R.mu.Unlock()
	return k.R.knows(op)
}

func (r *Reservations) knows(op *limiter.Operation) bool {
	return slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return r.recordOf(op, &a) != nil })
}

// Do carries an operation out, on the leader if a limit is strict, and sets its result. Without a leader, usage is recorded here as unpaid.
func (k Keyed) Do(op *limiter.Operation) error {
	r, asks := k.R, op.Asks
	isStrict := hasStrict(asks)
	switch {
	case isStrict && op.Kind.Takes() && limiter.NeedsCoordinator(asks):
		r.Takes.Coordinate(op, asks)
		return nil
	case isStrict && limiter.Forward(r.Takes, op):
		return nil
	case isStrict && op.Kind != limiter.OpCharge && !op.Kind.Takes():
		return errKeyUndecided
	}
	op.Asks = asks
	for i := range asks {
		asks[i].Chain.ReachesStrict = isStrict && op.Kind == limiter.OpCharge && r.leadsToStrict(asks[i].Limit.Name) // there is no leader to forward it to
	}
	parts, err := k.DoHere(op, 0)
	if (!isStrict || op.Kind.Takes()) && limiter.NeedsCoordinator(asks) && !op.Allowed { // a chain has reached a strict quota
		return k.Do(op)
	}
	// Unpaid usage may be on no other node, and nobody repeats the reset of an allowance that has been paid for.
	if err == nil && (isStrict || resetsQuota(op)) && r.Journal != nil {
		r.Journal(parts)
	}
	if !op.Kind.Takes() && op.Kind != limiter.OpCharge && slices.ContainsFunc(asks, func(a limiter.Ask) bool { return r.leadsToStrict(a.Limit.Name) }) {
		r.Takes.Share(nil, parts) // or the coordinator would spend the next quota instead of these tokens
	}
	return err
}

// DoHere is Do on this node. It returns the records that the response relies on. term is ignored.
func (k Keyed) DoHere(op *limiter.Operation, term uint64) (parts []Part, err error) {
	r, now := k.R, k.R.Wall()
	op.Key = markSlot(op.Key, op.Group, op.Asks)
	base := reservations.NewID(op.Key, now.Unix(), now.Add(op.TTL+time.Second-1).Unix())
	r.checkID(&base, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLimits(r.Takes.InForce())
	if r.needsCoordinator(op) {
		return nil, nil
	}
	known, complete := r.recordsOf(op)
	for _, rec := range known {
		parts = append(parts, rec.ID)
	}
	hasEnded := func(rec *reservation) bool {
		_, settled := rec.Used()
		return rec.Request == reservations.Refund || rec.Void || op.Kind == limiter.OpReserve && (settled || now.Unix() > rec.ID.Deadline())
	}
	switch {
	case op.Kind == limiter.OpRefund:
		return r.refundKey(op, base, now.Unix()), nil
	case slices.ContainsFunc(known, hasEnded):
		op.Repeat = limiter.Ended
		return parts, nil
	case complete && !slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return a.Blocked && op.Kind.Takes() }):
		r.correct(parts, now.Unix())
		r.replay(op, known)
		return parts, nil
	case op.Kind == limiter.OpReserve:
		var out Reserved
		out, parts, err = r.reserveAs(base, op.Group, op.Asks)
		if op.Allowed, op.ID, op.Expires = out.ID != "", out.ID, out.Expires; op.Allowed {
			parts = append(parts, r.recordRequests(op, base)...)
		}
	default:
		parts = r.attempt(op, base)
	}
	return parts, err
}

// replay sets the result of a request that has been carried out.
func (r *Reservations) replay(op *limiter.Operation, known []*reservation) {
	op.Allowed = true
	for i := range op.Asks {
		a := &op.Asks[i]
		r.read(a)
		if !op.Kind.Takes() {
			a.Cost = 0 // if the limit has joined the group since
			if at := slices.IndexFunc(known, func(rec *reservation) bool { return rec.Limit == a.Limit.Name }); at >= 0 {
				a.Cost, _ = known[at].Used()
			}
		}
		a.TooLarge = false
		limiter.WaitsOf(r.Takes, a)
		if rec := r.recordOf(op, a); rec != nil && rec.Request <= reservations.Charge {
			a.Chain.Former = r.formerShares(rec)
			if a.IsChain() {
				a.Chain.Spent = r.spentBy(rec)
				limiter.ReadChain(r.Takes, a)
			}
		}
	}
	op.Repeat = limiter.Again
	if op.Kind == limiter.OpReserve {
		base := known[0].ID
		copy(base[:], op.Key[:])
		op.ID, op.Expires = r.clientID(base, op.Group), time.Unix(base.Deadline(), 0).UTC()
	}
}

// read sets the current balance of an ask.
func (r *Reservations) read(a *limiter.Ask) {
	a.Allowed = true
	if a.Limit.InFlight {
		a.Level = crdt.Milli(r.Takes.MaxInFlight(a.Limit)-r.Reserved(a.Limit, a.Key)) * crdt.Token
	} else {
		b := r.Takes.LookAt(a.Limit, a.Key)
		a.Limit, a.Level = b.Limit, b.Level
	}
}

// attempt carries out a take, a charge, a credit or a reset, and records it. A denial is not recorded. Caller holds mu.
func (r *Reservations) attempt(op *limiter.Operation, base reservations.ID) (parts []Part) {
	now, _ := base.Made()
	sources := make([]source, len(op.Asks))
	for i := range op.Asks {
		sources[i] = r.sourceOf(op.Asks[i].Limit, op.Asks[i].Key, now)
	}
	if op.Allowed = op.Kind != limiter.OpTake || r.draw(op.Asks); !op.Allowed {
		return nil
	}
	for i := range op.Asks {
		a := &op.Asks[i]
		rec := r.recordOf(op, a)
		if rec != nil && op.Kind != limiter.OpTake { // only some parts of an earlier attempt have arrived
			a.Cost, _ = rec.Used()
		} else {
			rec = r.getOrCreate(withStamp(r.partID(forBucket(base, op, a), op.Group, a.Limit.Name), r.ownStamp()), requestOf(op.Kind, a.Limit), now)
			if op.Kind == limiter.OpCharge && r.leavesUnpaid(a) || op.Kind == limiter.OpTake && r.isUnpaidTake(a) {
				r.recordUnpaid(rec, a, sources[i])
			} else {
				r.record(rec, a, sources[i], r.move(rec, a))
			}
		}
		parts = append(parts, rec.ID)
		if op.Kind != limiter.OpTake {
			r.read(a)
		}
	}
	r.correct(parts, now)
	return parts
}

// move changes the bucket of an ask, unless a take has done that, and returns by how many tokens. It sets the Cost of a credit or a reset to
// what that gives back.
func (r *Reservations) move(rec *reservation, a *limiter.Ask) (more int64) {
	whole := func(m crdt.Milli) int64 { return int64((m + crdt.Token - 1) / crdt.Token) }
	switch rec.Request {
	case reservations.Credit:
		a.Cost = min(a.Cost, whole(r.Takes.LookAt(a.Limit, a.Key).Used))
	case reservations.QuotaReset:
		limiter.StartEpoch(r.Takes, a.Limit, a.Key)
		used, _ := r.confirmedUsage(a.Limit, a.Key)
		a.Cost = min(whole(used), crdt.MaxUsed)
		limiter.ResetLockout(r.Takes, a.Limit, a.Key)
	case reservations.Reset:
		a.Cost = min(whole(r.Takes.LookAt(a.Limit, a.Key).Used), crdt.MaxUsed)
		r.Takes.ResetKey(a.Limit, a.Key)
		return 0
	default:
		if r.isApart(a) {
			return 0
		}
		if rec.Request == reservations.Charge && a.IsChain() {
			limiter.ChargeChain(r.Takes, a)
		} else if rec.Request == reservations.Charge {
			r.Takes.AdjustAt(a.Limit, a.Key, a.Cost)
		}
		return a.Cost
	}
	r.credit(rec, a)
	return -a.Cost
}

// record completes the record of an ask whose bucket has been charged so many tokens.
func (r *Reservations) record(rec *reservation, a *limiter.Ask, from source, moved int64) {
	rec.Estimate = crdt.Estimate{Limit: a.Limit.Name, Key: partKey(a), Node: r.Node, Cost: max(1, min(a.Cost, crdt.MaxUsed)), Apart: moved == 0 && len(rec.Account()) == 0}
	rec.Settle(min(a.Cost, crdt.MaxUsed))
	split := r.splitOf(a, reservations.Take, rec.made())
	if split != nil {
		rec.Cost, moved = a.Chain.Spent[0], a.Chain.Spent[0]
	}
	r.open(rec, from, moved, rec.made())
	r.openLinks(rec, split, rec.made())
	r.voidDuplicates(rec)
}

// refundKey voids the takes with a key, including those that appear later. It sets each Cost to what is given back. Caller holds mu.
func (r *Reservations) refundKey(op *limiter.Operation, base reservations.ID, now int64) (parts []Part) {
	op.Allowed, op.Repeat = true, limiter.Unknown
	asks := slices.Concat(op.Asks, r.formerAsks(op))
	for i := range asks {
		a := &asks[i]
		last, id := r.recordOf(op, a), r.partID(forBucket(base, op, a), op.Group, a.Limit.Name)
		repeat := limiter.Again
		a.Cost = 0
		if last == nil || last.Request != reservations.Refund {
			refund := withStamp(id, math.MaxUint32)
			r.recordShortfalls(refund, last, now)
			last = r.getOrCreate(refund, reservations.Refund, now)
			r.record(last, a, source{}, 0)
			repeat = limiter.First
		}
		for _, rec := range slices.SortedFunc(slices.Values(r.attempts(id)), compareAttempts) { // the last take has counted
			parts = append(parts, rec.ID)
			if rec.Request == reservations.Take {
				op.Repeat = min(op.Repeat, repeat)
				if !rec.Apart {
					parts = append(parts, r.reportRefund(a, last.ID, rec)...)
				}
			}
		}
	}
	r.correct(parts, now)
	for i := range asks {
		r.checkSurplus(bucketName{asks[i].Limit.Name, asks[i].Key})
	}
	for i := range copy(op.Asks, asks) {
		r.read(&op.Asks[i])
		if op.Asks[i].IsChain() {
			limiter.ReadChain(r.Takes, &op.Asks[i])
		}
	}
	return parts
}
