package reserve

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A request with an idempotency key leaves a record for each of its limits. A retry that finds
// these records repeats the first response. A retry that does not, such as one on another node, is
// executed as another attempt. When a node has both attempts, it marks the earlier one as void, and
// the node that is responsible for that attempt undoes it. For reservations, see duplicates.go.

// Keyed carries out requests with an idempotency key.
type Keyed struct{ R *Reservations }

var (
	errTooManyResets = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied,
		Detail: "this node remembers its maximum number of quota resets with an idempotency key, each for eight days; nothing was reset"}
	errCannotRefund = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
		Detail: "idempotency keys are unavailable, because this node has no room; nothing was changed; if the take was allowed and its key was ignored, refund it without the key, and otherwise retry"}
	errKeyUndecided = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "the leader of strict limits did not confirm this request; retry it with the same idempotency key"}
)

// requestOf returns the kind of record that an operation leaves for one of its limits.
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

// Accepts reports whether an operation's idempotency key can be honored. Takes without an API token
// may fill only half of the budget for keys.
//
// If the key cannot be honored, Accepts normally returns false and no error, and the caller
// executes the operation without the key. It returns an error for a refund, which without its key
// could give back tokens that were never taken, and for the reset of a quota, whose cleared amount
// could not be reported.
func (k Keyed) Accepts(op *limiter.Operation, hasToken bool) (bool, error) {
	r := k.R
	if op.Kind == limiter.OpReserve {
		return true, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	most := r.bounds.keys
	if !hasToken && op.Kind == limiter.OpTake {
		most /= 2
	} else if op.Kind == limiter.OpRefund { // allow extra room, because the take's record may be only on other nodes
		most = (most + r.bounds.ofPeers().keys) / 2
	}
	for i := range op.Asks {
		budget := budgetOf(requestOf(op.Kind, op.Asks[i].Limit))
		switch {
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

// Do executes an operation, on the leader if a limit is strict, and stores the result in op. If
// there is no leader, usage that cannot be denied is recorded on this node as unpaid: see
// strict_deferred_charge.go.
func (k Keyed) Do(op *limiter.Operation) error {
	r := k.R
	asks := op.Asks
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
	// A charge of a strict limit gets here only if the leader has not decided it. Setting
	// ReachesStrict makes DoHere leave the buckets alone, and record the charge for the leader to
	// apply later.
	for i := range asks {
		asks[i].Chain.ReachesStrict = isStrict && op.Kind == limiter.OpCharge && r.leadsToStrict(asks[i].Limit.Name)
	}
	parts, err := k.DoHere(op, 0)
	if (!isStrict || op.Kind.Takes()) && limiter.NeedsCoordinator(asks) && !op.Allowed { // a chain has reached a strict quota
		return k.Do(op)
	}
	// Write the records to disk, for two reasons. Usage that the leader has yet to charge may exist
	// on no other node. And a caller does not repeat a quota reset that has succeeded, so losing
	// one in a crash would cost the customer an allowance that was paid for.
	if err == nil && (isStrict || resetsQuota(op)) && r.Journal != nil {
		r.Journal(parts)
	}
	if !op.Kind.Takes() && op.Kind != limiter.OpCharge && slices.ContainsFunc(asks, func(a limiter.Ask) bool { return r.leadsToStrict(a.Limit.Name) }) {
		r.Takes.Share(nil, parts) // otherwise the leader would spend the chain's next quota instead of the returned tokens
	}
	return err
}

// DoHere is like Do, but never forwards to the leader. It returns the IDs of the records that the
// response relies on. term is ignored.
func (k Keyed) DoHere(op *limiter.Operation, term uint64) (parts []Part, err error) {
	r := k.R
	now := r.startOfTTL()
	op.Key = markSlot(op.Key, op.Group, op.Asks)
	base := reservations.NewID(op.Key, now.Unix(), now.Add(op.TTL+time.Second-1).Unix())
	r.checkID(&base, "")
	if op.Kind == limiter.OpReserve && len(op.Asks) == 1 {
		base = r.tagIfOrdinary(base, op.Group, op.Asks[0].Limit.Name)
	}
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
		if op.Kind == limiter.OpCharge { // it cannot be refunded. If its record is void, the attempt that counts has not arrived yet
			return false
		}
		if rec.Request == reservations.Refund || rec.Void {
			return true
		}
		_, settled := rec.Used()
		return op.Kind == limiter.OpReserve && (settled || now.Unix() > rec.ID.Deadline())
	}
	isBlocked := op.Kind.Takes() && slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return a.Blocked })
	switch {
	case op.Kind == limiter.OpRefund:
		return r.refundKey(op, base, now.Unix()), nil
	case !isBlocked && slices.ContainsFunc(known, hasEnded):
		op.Repeat = limiter.Ended
		return parts, nil
	case !isBlocked && complete:
		r.correct(parts, now.Unix())
		r.replay(op, known)
		return parts, nil
	case op.Kind == limiter.OpReserve:
		var out Reserved
		out, parts, err = r.reserveAs(base, op.Group, op.Asks)
		op.ID, op.Expires = out.ID, out.Expires
		op.Allowed = out.ID != ""
		if op.Allowed {
			parts = append(parts, r.recordRequests(op, base)...)
		}
	default:
		parts = r.attempt(op, base)
	}
	return parts, err
}

// replay sets the result of a retry from the records of the earlier attempt. The balances are the
// current ones.
func (r *Reservations) replay(op *limiter.Operation, known []*reservation) {
	op.Allowed = true
	for i := range op.Asks {
		a := &op.Asks[i]
		r.read(a)
		if !op.Kind.Takes() {
			a.Cost = 0 // stays 0 if the limit has joined the group since the first attempt
			if at := slices.IndexFunc(known, func(rec *reservation) bool { return rec.Limit == a.Limit.Name }); at >= 0 {
				a.Cost, _ = known[at].Used()
			}
		}
		a.TooLarge = false
		r.Takes.WaitsOf(a)
		if rec := r.recordOf(op, a); rec != nil && rec.Request <= reservations.Charge {
			a.Chain.Former = r.formerShares(rec)
			if a.IsChain() {
				a.Chain.Spent = r.spentBy(rec)
				limiter.ReadChain(r.locked, a)
			}
		}
	}
	op.Repeat = limiter.Again
	if op.Kind == limiter.OpReserve {
		base := known[0].ID
		copy(base[:], op.Key[:])
		op.ID = r.clientID(base, op.Group)
		op.Expires = time.Unix(base.Deadline(), 0).UTC()
	}
}

// read marks an ask as allowed, and sets its current balance.
func (r *Reservations) read(a *limiter.Ask) {
	a.Allowed = true
	if a.Limit.InFlight {
		a.Level = crdt.Milli(r.Takes.MaxInFlight(a.Limit)-r.Reserved(a.Limit, a.Key)) * crdt.Token
	} else {
		b := r.Takes.LookAt(a.Limit, a.Key)
		a.Limit, a.Level = b.Limit, b.Level
	}
}

// attempt carries out a take, a charge, a credit or a reset, and records it. A denial is not
// recorded. Caller holds mu.
func (r *Reservations) attempt(op *limiter.Operation, base reservations.ID) (parts []Part) {
	now, _ := base.Made()
	sources := make([]source, len(op.Asks))
	for i := range op.Asks {
		sources[i] = r.sourceOf(op.Asks[i].Limit, op.Asks[i].Key, now)
	}
	op.Allowed = op.Kind != limiter.OpTake || r.draw(op.Asks)
	if !op.Allowed {
		return nil
	}
	for i := range op.Asks {
		a := &op.Asks[i]
		rec := r.recordOf(op, a)
		if rec != nil && op.Kind != limiter.OpTake { // only some parts of an earlier attempt have arrived
			a.Cost, _ = rec.Used()
		} else {
			id := r.partID(forBucket(base, op, a), op.Group, a.Limit.Name)
			rec = r.getOrCreate(withStamp(id, r.ownStamp()), requestOf(op.Kind, a.Limit), now)
			if op.Kind == limiter.OpCharge && r.leavesUnpaid(a) || op.Kind == limiter.OpTake && r.isUnpaidTake(a) {
				r.recordUnpaid(rec, a, sources[i])
			} else {
				moved := r.move(rec, a)
				r.record(rec, a, sources[i], moved)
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

// move applies a charge, a credit or a reset to the bucket of an ask. A take has already been
// applied. It returns the tokens that the request's record has to note as paid, which are negative
// for a credit. For a credit or a reset, it sets a.Cost to the tokens that were given back.
func (r *Reservations) move(rec *reservation, a *limiter.Ask) (more int64) {
	whole := func(m crdt.Milli) int64 { return int64((m + crdt.Token - 1) / crdt.Token) }
	switch rec.Request {
	case reservations.Credit:
		a.Cost = min(a.Cost, whole(r.Takes.LookAt(a.Limit, a.Key).Used))
	case reservations.QuotaReset:
		limiter.StartEpoch(r.Takes, a.Limit, a.Key)
		used, _ := r.confirmedUsage(a.Limit, a.Key)
		if limiter.IsPrepaid(new(r.Takes.LookAt(a.Limit, a.Key))) {
			used = 0
		}
		a.Cost = min(whole(used), crdt.MaxUsed)
		r.Takes.ResetLockout(a.Limit, a.Key)
	case reservations.Reset:
		a.Cost = min(whole(r.Takes.LookAt(a.Limit, a.Key).Used), crdt.MaxUsed)
		r.Takes.ResetKey(a.Limit, a.Key)
		return 0
	default:
		if r.isApart(a) {
			return 0
		}
		if rec.Request == reservations.Charge {
			return r.charge(a)
		}
		return a.Cost
	}
	r.credit(rec, a)
	return -a.Cost
}

// charge applies a charge, and notes in the ask which overflow buckets have paid, so that a
// duplicate is taken back from them. It returns the tokens that can be taken back. Outside a
// spending chain, that is 0 if the record cannot say what an overflow bucket has paid: the bucket
// has no debt and may have dropped a part of the cost.
func (r *Reservations) charge(a *limiter.Ask) (paid int64) {
	if a.IsChain() {
		r.locked.ChargeChain(a)
		noteOverflow(a)
		return a.Cost
	}
	fitted, overflowed := r.Takes.AdjustAt(a.Limit, a.Key, a.Cost)
	if a.Limit.CountWhen != nil { // a ban has no debt, so taking back the whole cost would lift it
		a.Cost = fitted
	}
	if overflowed && fitted < a.Cost {
		return 0
	}
	a.Chain.Overflow[0] = overflowed
	return a.Cost
}

// record fills in and settles the record of an ask. The parameter moved is the number of tokens
// that the bucket has been charged. It then voids the request's other attempts, so that they are
// undone.
func (r *Reservations) record(rec *reservation, a *limiter.Ask, from source, moved int64) {
	isApart := moved == 0 && len(rec.Account()) == 0
	rec.Estimate = crdt.Estimate{Limit: a.Limit.Name, Key: partKey(a), Node: r.Node, Cost: max(1, min(a.Cost, crdt.MaxUsed)), Apart: isApart}
	rec.Settle(min(a.Cost, crdt.MaxUsed))
	split := r.splitOf(a, reservations.Take, rec.made())
	if split != nil {
		rec.Cost, moved = a.Chain.Spent[0], a.Chain.Spent[0]
	}
	r.open(rec, from.drawnBy(a), moved, rec.made())
	r.openLinks(rec, a, split, rec.made())
	r.voidDuplicates(rec)
}

// refundKey voids all takes with an operation's idempotency key, including those that arrive later.
// It sets the Cost of each ask to the tokens that are given back. Caller holds mu.
func (r *Reservations) refundKey(op *limiter.Operation, base reservations.ID, now int64) (parts []Part) {
	op.Allowed, op.Repeat = true, limiter.Unknown
	asks := slices.Concat(op.Asks, r.formerAsks(op))
	for i := range asks {
		a := &asks[i]
		last := r.recordOf(op, a)
		id := r.partID(forBucket(base, op, a), op.Group, a.Limit.Name)
		repeat := limiter.Again
		a.Cost = 0
		if last == nil || last.Request != reservations.Refund {
			refund := withStamp(id, math.MaxUint32)
			r.recordShortfalls(refund, last, now)
			last = r.getOrCreate(refund, reservations.Refund, now)
			r.record(last, a, source{}, 0)
			repeat = limiter.First
		}
		// The attempt that counts sorts after the other takes, so its amounts overwrite theirs in
		// the ask.
		for _, rec := range slices.SortedFunc(slices.Values(r.attempts(id)), compareAttempts) {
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
	copy(op.Asks, asks) // leaves out the limits that have left the group
	for i := range op.Asks {
		r.read(&op.Asks[i])
		if op.Asks[i].IsChain() {
			limiter.ReadChain(r.locked, &op.Asks[i])
		}
	}
	return parts
}
