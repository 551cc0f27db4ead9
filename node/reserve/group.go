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
	"github.com/openclaw/edge/node/limiter"
)

// A reservation of a group is one reservation for each limit that counts an amount, or calls at once: its parts. Their ids follow from the
// one that the client has, and from the limit's name. So every node can settle all of them, also one that has not heard of
// them. Requests are taken, and stay taken: they have no part.
//
//	client    7Arh…NAv.chat
//	tokens    its first 12 bytes xored with the hash of "tokens", and the check made anew
//	gpu       the same with "gpu"

// hasPart tells whether a limit's share in a reservation is settled later.
func hasPart(group string, l *limiter.Limit) bool { return group == "" || l.Amount != "" || l.InFlight }

// family is what the parts of one reservation have in common: the client's id without its check.
type family [20]byte

// partID is the id of a limit's part. Without a group, it is the client's.
func (r *Reservations) partID(base reservations.ID, group, limit string) reservations.ID {
	if group == "" {
		return base
	}
	id := xorLimit(base, limit)
	r.checkID(&id, "")
	return id
}

// xorLimit turns a client's id into that of a limit's part, and back.
func xorLimit(id reservations.ID, limit string) reservations.ID {
	slot := &masks[xxhash.Sum64String(limit)%uint64(len(masks))]
	m := slot.Load()
	if m == nil || m.limit != limit {
		sum := sha256.Sum256([]byte(limit))
		m = &mask{strings.Clone(limit), hash(sum[:])}
		slot.Store(m)
	}
	*(*hash)(id[:]) = xor(hash(id[:]), m.hash)
	return id
}

// masks caches the hashes of limits' names.
var masks [1024]atomic.Pointer[mask]

type mask struct {
	limit string
	hash  hash
}

// link adds a reservation to its family once its limit is known. Caller holds mu.
func (r *Reservations) link(rec *reservation, now int64) {
	rec.linked, rec.linkedAt, rec.limit = true, r.local(), r.Takes.Find(rec.Limit)
	rec.fresh = rec.made() >= now-1 && r.Takes.CaughtUp()
	if rec.inFamilies() {
		base := xorLimit(rec.ID, rec.Limit)
		rec.family = family(base[:])
		rec.sibling, r.families[rec.family] = r.families[rec.family], rec
	}
}

// inFamilies reports whether a record is indexed by its family. One that this node has made without a group is its own family, and needs no index.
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
	rec.linked, r.families[f] = false, first
	if first == nil {
		delete(r.families, f)
	}
}

// ReserveTogether takes an estimate from each limit of a group, or from one, without a group. Either all give it, or none does. The
// answers are in asks.
func (r *Reservations) ReserveTogether(group string, asks []limiter.Ask, ttl time.Duration) (out Reserved, err error) {
	for i := range asks {
		asks[i].Screen() //nolint:staticcheck // the asks come from Go programs, and have only the keys of their buckets
	}
	return r.reserveForProgram(group, asks, ttl)
}

// reserveForProgram is ReserveScreened for the calls that bypass the decision service.
func (r *Reservations) reserveForProgram(group string, asks []limiter.Ask, ttl time.Duration) (Reserved, error) {
	out, err := r.ReserveScreened(group, asks, ttl)
	if err == nil {
		limiter.LogDenials(r.Takes, asks, nil)
	}
	return out, err
}

// CheckTTL rejects a time for which nothing can be reserved.
func CheckTTL(ttl time.Duration) error {
	if ttl < MinTTL || ttl > MaxTTL {
		return api.Refuse("ttl %v is out of range (%v to %v); choose a value slightly longer than the work you are reserving for, as in ttl=90s", ttl, MinTTL, MaxTTL)
	}
	return nil
}

// ReserveScreened is ReserveTogether for asks that the caller has screened, as for limiter.Limiter.Draw. An estimate of 0 needs a token to be
// left, and holds none.
func (r *Reservations) ReserveScreened(group string, asks []limiter.Ask, ttl time.Duration) (out Reserved, err error) {
	if err := CheckTTL(ttl); err != nil {
		return out, err
	}
	if !limiter.NeedsCoordinator(asks) && hasStrict(asks) { // the customer is unlimited, and is served without a leader too
		op := &limiter.Operation{Kind: limiter.OpReserve, Group: group, TTL: ttl, Asks: slices.Clone(asks)}
		if limiter.Forward(r.Takes, op) {
			copy(asks, op.Asks)
			return Reserved{ID: op.ID, Expires: op.Expires}, nil
		}
	}
	if !limiter.NeedsCoordinator(asks) {
		out, _, err = r.ReserveHere(group, asks, ttl)
		if !limiter.NeedsCoordinator(asks) {
			return out, err
		}
	}
	op := &limiter.Operation{Kind: limiter.OpReserve, Group: group, TTL: ttl}
	r.Takes.Coordinate(op, asks)
	return Reserved{ID: op.ID, Expires: op.Expires}, nil
}

// ReserveHere is ReserveScreened on this node. It also returns the parts, if the cluster has strict limits.
func (r *Reservations) ReserveHere(group string, asks []limiter.Ask, ttl time.Duration) (out Reserved, parts []Part, err error) {
	now := r.Wall()
	base := r.newID(now.Unix(), now.Add(ttl+time.Second-1).Unix())
	if marked := markSlot([12]byte(base[:]), group, asks); marked != [12]byte(base[:]) && r.isUpgraded() { // an older node's renewal has no mark
		copy(base[:], marked[:])
		r.checkID(&base, "")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	out, parts, err = r.reserveAs(base, group, asks)
	if out.ID != "" && r.draft == nil && hasStrict(asks) { // the leader has to pay for the request, too
		parts = append(parts, r.recordRequests(&limiter.Operation{Group: group, Asks: slices.Clone(asks)}, base)...)
	}
	return out, parts, err
}

// reserveAs makes a reservation with an ID. Caller holds mu.
func (r *Reservations) reserveAs(base reservations.ID, group string, asks []limiter.Ask) (out Reserved, parts []Part, err error) {
	now, _ := base.Made()
	if err := r.committed().hasRoom(asks, r.bounds); err != nil && !slices.ContainsFunc(asks, isDenied) {
		return out, nil, err
	}
	sources := make([]source, 0, 8)
	for i := range asks {
		a := &asks[i]
		sources = append(sources, r.sourceOf(a.Limit, a.Key, now)) // before the take, so that a reset in between counts as later
		if a.Limit.InFlight && !a.Blocked {
			a.Cost, a.Level = max(1, a.Cost), crdt.Milli(r.Takes.MaxInFlight(a.Limit)-r.Reserved(a.Limit, a.Key))*crdt.Token
		}
	}
	if isForwarded := limiter.NeedsCoordinator(asks); !r.draw(asks) {
		if isForwarded == limiter.NeedsCoordinator(asks) { // otherwise the coordinator decides
			r.counts.refused.Add(1)
		}
		return out, nil, nil
	}
	for i := range asks {
		if a := &asks[i]; hasPart(group, a.Limit) {
			split := r.splitOf(a, reservations.Reserve, now)
			rec := r.getOrCreate(r.partID(base, group, a.Limit.Name), reservations.Reserve, now)
			if !rec.linked {
				rec.family = family(base[:])
			}
			r.begin(rec, now, sources[i], crdt.Estimate{Limit: a.Limit.Name, Key: partKey(a), Node: r.Node, Cost: r.ownCost(a, split), Apart: r.isApart(a)})
			r.openLinks(rec, split, now)
			if rec.limit == nil || !a.Limit.Sized() { // keep no copy that was made for one customer
				rec.limit = a.Limit.Default() // another may be in force by now
			}
			if r.Takes.HasStrict() {
				parts = append(parts, rec.ID)
			}
		}
	}
	r.counts.reserved.Add(1)
	out.ID, out.Expires = r.clientID(base, group), time.Unix(base.Deadline(), 0).UTC()
	return out, parts, nil
}

// partKey returns the key of an ask's part. A limit in shadow mode that was skipped for want of a key has a part too, under api.NoValue.
// Without one, other nodes would wait for it.
func partKey(a *limiter.Ask) string {
	if a.Exempt && a.Key == "" {
		return api.NoValue
	}
	return strings.Clone(a.Key)
}

// isSkipped tells whether a part stands for a limit that was skipped. It holds nothing, not even a slot of a concurrency limit.
func (r *Reservations) isSkipped(rec *reservation) bool {
	if !rec.Apart || rec.Key != api.NoValue {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Shadow
}

// isApart tells whether an allowed ask has left its key's own bucket alone.
func (r *Reservations) isApart(a *limiter.Ask) bool {
	charged := a.Limit.Window != crdt.NoWindow && r.Takes.KnowsTime() // a quota in shadow mode counts what it would have denied
	shared := a.Shared && a.Cost > 0                                  // an estimate of 0 is in no bucket, so its settlement can count as a charge does
	return a.Limit.InFlight || a.Backup || shared || a.Exempt || a.Untaken && !charged
}

// isDenied tells whether screening has denied an ask. It needs no memory then, and an error in place of the denial would look like an outage.
func isDenied(a limiter.Ask) bool { return a.Blocked || a.TooLarge && !a.Limit.Shadow }

// hasRoom refuses what there is no memory for. The key of a limit in shadow mode is no reason, if the request has an enforced one.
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

// begin completes a new reservation whose estimate has been taken.
func (r *Reservations) begin(rec *reservation, now int64, from source, e crdt.Estimate) {
	rec.Estimate = e
	if e.Apart {
		rec.Cost = max(1, e.Cost) // a running call keeps its slot, and the format has no 0 without an account
	}
	r.open(rec, from, e.Cost, now)
	if rec.state == reservationOpen && rec.Target(now) == rec.Net() {
		r.skipReview(rec)
	}
}

// open publishes a new record, whose bucket has been charged so many tokens.
func (r *Reservations) open(rec *reservation, from source, tokens, now int64) {
	if isNew := len(rec.Account()) == 0; !rec.Apart && rec.Apply(r.Writer, tokens) && isNew {
		rec.SetTakenAt(from.takenAt)
		rec.SetCounter(from.counter)
	}
	r.restate(rec, now)
	r.touch(rec, true)
	r.note(rec, r.local())
}
