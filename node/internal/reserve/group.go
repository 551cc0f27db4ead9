package reserve

import (
	"crypto/sha256"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/compact"
)

// The reservation of a group consists of parts: one record for each limit that counts an amount or
// limits concurrency. The ID of a part is derived from the client's ID and the limit's name, so any
// node can settle all parts, even if it has not received them. A limit that counts requests has
// nothing to settle: its tokens stay taken. For example:
//
//	client    7Arh…NAv.chat
//	tokens    that ID with its first 12 bytes xored with the hash of "tokens", and a new checksum
//	gpu       the same with "gpu"

// hasPart reports whether a limit gets a part in a reservation, which is settled later. group is ""
// if the limit is reserved on its own.
func hasPart(group string, l *limiter.Limit) bool { return group == "" || l.Amount != "" || l.InFlight }

// family identifies the parts of one reservation. It is the client's ID without the checksum.
type family [20]byte

// partID returns the ID of a limit's part, given the client's ID. Without a group, the two are the
// same.
func (r *Reservations) partID(base reservations.ID, group, limit string) reservations.ID {
	if group == "" {
		return base
	}
	id := xorLimit(base, limit)
	r.checkID(&id, "")
	return id
}

// xorLimit turns a client's ID into the ID of a limit's part, and back. It does not update the
// checksum.
func xorLimit(id reservations.ID, limit string) reservations.ID {
	slot := &masks[xxhash.Sum64String(limit)%uint64(len(masks))]
	m := slot.Load()
	if m == nil || m.limit != limit {
		sum := sha256.Sum256([]byte(limit))
		m = &mask{strings.Clone(limit), hash(sum[:])}
		slot.Store(m)
	}
	*(*hash)(id[:]) = compact.Xor(hash(id[:]), m.hash)
	return id
}

// masks caches the hashes of limits' names.
var masks [1024]atomic.Pointer[mask]

type mask struct {
	limit string
	hash  hash
}

// link adds a record to its family, the records of the same reservation, once the record's limit is
// known. Caller holds mu.
func (r *Reservations) link(rec *reservation, now int64) {
	rec.linked, rec.linkedAt = true, r.local()
	rec.limit = r.Takes.Find(rec.Limit)
	rec.fresh = rec.made() >= now-1 && r.Takes.CaughtUp()
	if rec.inFamilies() {
		base := xorLimit(rec.ID, rec.Limit)
		rec.family = family(base[:])
		rec.sibling, r.families[rec.family] = r.families[rec.family], rec
	}
}

// inFamilies reports whether a record is in the index Reservations.families. A record that this
// node has made without a group is the only member of its family, and needs no index entry.
func (rec *reservation) inFamilies() bool { return rec.linked && rec.family != family(rec.ID[:]) }

// unlink undoes link. Caller holds mu.
func (r *Reservations) unlink(rec *reservation) {
	if !rec.inFamilies() {
		rec.linked = false
		return
	}
	f := rec.family
	first := r.families[f]
	for at := &first; *at != nil; at = &(*at).sibling {
		if *at == rec {
			*at = rec.sibling
			break
		}
	}
	rec.linked = false
	r.families[f] = first
	if first == nil {
		delete(r.families, f)
	}
}

// CheckTTL returns an error unless ttl is from MinTTL to MaxTTL.
func CheckTTL(ttl time.Duration) error {
	if ttl < MinTTL || ttl > MaxTTL {
		return api.Refuse("ttl %v is out of range (%v to %v); choose a value slightly longer than the work you are reserving for, as in ttl=90s", ttl, MinTTL, MaxTTL)
	}
	return nil
}

// ReserveScreened takes an estimate from each limit of a group, or from a single limit if group is
// "". It takes from all limits or from none, and stores each limit's decision in asks. The caller
// has already checked the asks for blocks, exemptions and excessive costs, as for
// limiter.Limiter.Draw. An estimate of 0 requires at least one token in the bucket, but takes none.
func (r *Reservations) ReserveScreened(group string, asks []limiter.Ask, ttl time.Duration) (out Reserved, err error) {
	if err := CheckTTL(ttl); err != nil {
		return out, err
	}
	// An unlimited customer cannot be denied. Try the leader, and fall back to this node if there
	// is none.
	if !limiter.NeedsCoordinator(asks) && hasStrict(asks) {
		op := &limiter.Operation{Kind: limiter.OpReserve, Group: group, TTL: ttl, Asks: slices.Clone(asks)}
		if limiter.Forward(r.Takes, op) {
			copy(asks, op.Asks)
			return Reserved{ID: op.ID, Expires: op.Expires}, nil
		}
	}
	if !limiter.NeedsCoordinator(asks) {
		out, _, err = r.ReserveHere(group, asks, ttl)
		if !limiter.NeedsCoordinator(asks) { // ReserveHere may have found that a spending chain reaches a strict quota
			return out, err
		}
	}
	op := &limiter.Operation{Kind: limiter.OpReserve, Group: group, TTL: ttl}
	r.Takes.Coordinate(op, asks)
	return Reserved{ID: op.ID, Expires: op.Expires}, nil
}

// startOfTTL returns the time from which a new deadline counts. After a stall, Wall is behind by
// that stall until the next tick.
func (r *Reservations) startOfTTL() time.Time {
	if r.Precise == nil {
		return r.Wall()
	}
	return r.Precise()
}

// ReserveHere is like ReserveScreened, but never forwards to the leader. If the cluster has strict
// limits, it also returns the IDs of the parts.
func (r *Reservations) ReserveHere(group string, asks []limiter.Ask, ttl time.Duration) (out Reserved, parts []Part, err error) {
	now := r.startOfTTL()
	base := r.newID(now.Unix(), now.Add(ttl+time.Second-1).Unix())
	marked := markSlot([12]byte(base[:]), group, asks)
	if marked != [12]byte(base[:]) {
		copy(base[:], marked[:])
		r.checkID(&base, "")
	}
	if len(asks) == 1 {
		base = r.tagIfOrdinary(base, group, asks[0].Limit.Name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	out, parts, err = r.reserveAs(base, group, asks)
	if out.ID != "" && r.draft == nil && hasStrict(asks) { // the leader also has to charge the quotas that count requests
		parts = append(parts, r.recordRequests(&limiter.Operation{Group: group, Asks: slices.Clone(asks)}, base)...)
	}
	return out, parts, err
}

// reserveAs takes the estimates, and creates the records of a reservation with the ID base. If it
// is denied, out.ID is empty. Caller holds mu.
func (r *Reservations) reserveAs(base reservations.ID, group string, asks []limiter.Ask) (out Reserved, parts []Part, err error) {
	now, _ := base.Made()
	if err := r.committed().hasRoom(asks, r.bounds); err != nil && !slices.ContainsFunc(asks, isDenied) {
		return out, nil, err
	}
	sources := make([]source, 0, 8)
	for i := range asks {
		a := &asks[i]
		sources = append(sources, r.sourceOf(a.Limit, a.Key, now)) // before the take, so that a concurrent reset counts as later than the estimate
		a.Chain.IsEstimate = a.IsChain() && hasPart(group, a.Limit)
		if a.Limit.InFlight && !a.Blocked {
			a.Cost = max(1, a.Cost)
			a.Level = crdt.Milli(r.Takes.MaxInFlight(a.Limit)-r.Reserved(a.Limit, a.Key)) * crdt.Token
		}
	}
	isForwarded := limiter.NeedsCoordinator(asks)
	if !r.draw(asks) {
		if isForwarded == limiter.NeedsCoordinator(asks) { // otherwise a chain has reached a strict quota, and the leader decides
			r.counts.refused.Add(1)
		}
		return out, nil, nil
	}
	for i := range asks {
		if a := &asks[i]; hasPart(group, a.Limit) {
			if a.Limit.InFlight { // gossip waits for mu, so it finds the record
				r.Takes.Store().NoteUse(crdt.Milli(a.Cost)*crdt.Token, a.Level)
			}
			split := r.splitOf(a, reservations.Reserve, now)
			rec := r.getOrCreate(r.partID(base, group, a.Limit.Name), reservations.Reserve, now)
			if !rec.linked {
				rec.family = family(base[:])
			}
			r.begin(rec, now, sources[i].drawnBy(a), crdt.Estimate{
				Limit: a.Limit.Name, Key: partKey(a), Node: r.Node, Cost: r.ownCost(a, split), Apart: r.isApart(a),
			})
			r.openLinks(rec, a, split, now)
			if rec.limit == nil || !a.Limit.Sized() { // do not retain a copy of the limit that was sized for one customer
				rec.limit = a.Limit.Default() // the config may have changed since the take
			}
			if r.Takes.HasStrict() {
				parts = append(parts, rec.ID)
			}
		}
	}
	r.counts.reserved.Add(1)
	out.ID = r.clientID(base, group)
	out.Expires = time.Unix(base.Deadline(), 0).UTC()
	return out, parts, nil
}

// partKey returns the key of an ask's part. A limit in shadow mode that was skipped because the
// request lacks its key also gets a part, with the key api.NoValue. Otherwise other nodes would
// wait for that part to arrive.
func partKey(a *limiter.Ask) string {
	if a.Exempt && a.Key == "" {
		return api.NoValue
	}
	return strings.Clone(a.Key)
}

// isSkipped reports whether a part belongs to a limit that was skipped: see partKey. Such a part
// holds no tokens, and no slot of a concurrency limit.
func (r *Reservations) isSkipped(rec *reservation) bool {
	if !rec.Apart || rec.Key != api.NoValue {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Shadow
}

// isApart reports whether an allowed ask has taken nothing that can be refunded. See
// crdt.Estimate.Apart.
func (r *Reservations) isApart(a *limiter.Ask) bool {
	if a.Limit.InFlight || a.Backup || a.Exempt {
		return true
	}
	if a.Shared && a.Cost > 0 && !hasOverflowShare(a) { // an estimate of 0 took nothing from the overflow bucket, so it is settled like a charge
		return true
	}
	charged := a.Limit.Window != crdt.NoWindow && r.Takes.KnowsTime() // a quota in shadow mode counts what it would have denied
	return a.Untaken && !charged
}

// isDenied reports whether an ask was denied before the take, by a block or an excessive cost. Such
// an ask needs no memory, so it gets its denial even if the table is full. An error would look like
// an outage to the caller.
func isDenied(a limiter.Ask) bool { return a.Blocked || a.TooLarge && !a.Limit.Shadow }

// hasRoom returns an error if the table, or the key of one of the asks, has reached its maximum
// number of reservations. The keys of limits in shadow mode are not checked if the request also has
// an enforced limit.
func (r *Reservations) hasRoom(asks []limiter.Ask, most bounds) error {
	if r.size()+len(asks) > most.all {
		r.counts.full.Add(1)
		return errFull
	}
	if int(r.held.Load())-r.frozen.counts[reservationsBudget].parts < most.share { // no key can be full
		return nil
	}
	enforced := limiter.Tightest(asks) != nil
	for i := range asks {
		if asks[i].Limit.Shadow && enforced {
			continue
		}
		if held := r.shares.held(asks[i].Limit.Name, partKey(&asks[i])); held >= most.share {
			r.counts.full.Add(1)
			return errKeyFull(held)
		}
	}
	return nil
}

// begin fills in the record of a new reservation whose estimate has been taken.
func (r *Reservations) begin(rec *reservation, now int64, from source, e crdt.Estimate) {
	rec.Estimate = e
	if e.Apart {
		rec.Cost = max(1, e.Cost) // a call occupies a concurrency slot, and 0 can be encoded only if a bucket was charged
	}
	r.open(rec, from, e.Cost, now)
	if rec.state == reservationOpen && rec.Target(now) == rec.Net() {
		r.skipReview(rec)
	}
}

// open notes in a new record how many tokens its bucket has been charged. It queues the record to
// be gossiped, stored, and checked for a pending charge or refund.
func (r *Reservations) open(rec *reservation, from source, tokens, now int64) {
	isNew := len(rec.Account()) == 0
	isApplied := !rec.Apart && rec.Apply(r.Writer, tokens)
	if isApplied && isNew {
		rec.SetTakenAt(from.takenAt)
		rec.SetCounter(from.counter)
	}
	if isApplied && from.overflow && tokens > 0 {
		rec.MarkOverflow(r.Writer)
	}
	r.restate(rec, now)
	r.touch(rec, true)
	r.note(rec, r.local())
}
