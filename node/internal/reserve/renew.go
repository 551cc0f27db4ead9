package reserve

import (
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// MaxRenewal is the longest time that one renewal may ask for.
const MaxRenewal = 30 * time.Minute

// Renew settles a reservation with the usage so far, and reserves the rest of its estimate under a
// new ID, in one step. This lets a long call use a short ttl: if its client dies, the reported
// usage stays counted, and the rest is refunded soon. A renewal is never denied for lack of tokens.
// A retry returns the same new ID on every node that has received the first renewal.
func (r *Reservations) Renew(id string, ttl time.Duration, used func(l *limiter.Limit) (int64, error)) (out Reserved, err error) {
	r.awaitStart()
	var rest renewalRest
	out, err = r.renewHere(id, ttl, used, &rest)
	if err != nil {
		return out, err
	}
	if forward := rest.forward; forward != nil {
		if !limiter.Forward(r.Takes, forward) {
			return out, errRenewalUndecided
		}
		return Reserved{ID: forward.ID, Expires: forward.Expires}, nil
	}
	if tried, confirmed := r.share(id, rest.changed); tried && !confirmed {
		return Reserved{}, errRenewalUndecided
	}
	return out, nil
}

// renewalRest is the work that remains for a renewal after the table has been unlocked.
type renewalRest struct {
	changed []Part             // records that the leader may need
	forward *limiter.Operation // if not nil, the leader has to execute the renewal, and nothing was changed here
}

// renewHere renews a reservation on this node. If the leader of strict limits has to do that
// instead, it only sets todo.forward.
//
// A reservation has one record (a part) for each limit, and a renewal replaces each record with a
// new one. The new record is created and gossiped before the old one is settled. Otherwise a
// concurrency limit, which counts open reservations, would briefly count one too few and could
// admit an extra call.
func (r *Reservations) renewHere(id string, ttl time.Duration, used func(l *limiter.Limit) (int64, error), todo *renewalRest) (out Reserved, err error) {
	if ttl < MinTTL || ttl > MaxRenewal {
		return out, api.Refuse("ttl %v is out of range for a renewal (%v to %v); use a value such as ttl=60s", ttl, MinTTL, MaxRenewal)
	}
	wall := r.startOfTTL()
	now := wall.Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	_, group, _ := strings.Cut(id, ".")
	base, err := r.parseID(id, now)
	refusal, isRefusal := errors.AsType[*api.Refusal](err)
	if isRefusal && refusal.Status == http.StatusGone { // the reservation is forgotten, but this may be the retry of a renewal that still exists
		parts := []part{{}}
		if group != "" {
			parts = r.groupParts(nil, base, group)
		}
		if next, found := r.earlierRenewal(base, group, parts); found {
			return Reserved{ID: r.clientID(next, group), Expires: time.Unix(next.Deadline(), 0).UTC()}, nil
		}
	}
	parts, err := r.parts(nil, id, now, used)
	if err != nil {
		return out, err
	}
	if doubtful := r.doubtfulParts(id, parts); doubtful != nil && r.mayArrive(doubtful, parts[0].rec) {
		parts = append(parts, doubtful...) // include parts that may be in transit, so that the renewal is rejected until they arrive
	}
	// Truncating the time instead of rounding it could cost the reservation a second of its ttl.
	next := r.renewalID(base, group, parts, wall.Round(time.Second).Unix(), int64((ttl+time.Second-1)/time.Second))
	most := r.bounds.ofPeers() // renewals get extra room, so that a running call continues when new reservations are rejected
	missing := 0
	for i := range parts {
		if r.find(r.partID(next, group, parts[i].limit)) == nil {
			missing++
		}
	}
	if r.committed().size()+missing > most.all {
		r.counts.full.Add(1)
		return out, errFull
	}
	for i := range parts {
		if err := r.renewable(&parts[i], r.partID(next, group, parts[i].limit)); err != nil {
			return out, err
		}
	}
	if r.renewsOnLeader(parts) {
		todo.forward = renewalFor(id, ttl, parts)
		return out, nil
	}
	for i := range parts {
		p := &parts[i]
		to := r.partID(next, group, p.limit)
		if r.find(to) == nil || !r.find(to).Known() {
			r.reserveRemainder(p, to, now)
		}
		r.end(p.rec, p.used, now)
		todo.changed = append(todo.changed, to, p.id)
	}
	r.counts.renewed.Add(1)
	out.ID = r.clientID(next, group)
	out.Expires = time.Unix(next.Deadline(), 0).UTC()
	return out, nil
}

// mayArrive reports whether the missing parts of a reservation may still arrive. here is a part
// that this node has. A strict part can be delayed until an election has ended. Caller holds mu.
func (r *Reservations) mayArrive(missing []part, here *reservation) bool {
	since := here.linkedAt
	if slices.ContainsFunc(missing, func(p part) bool { return p.reservedOn != nil && p.reservedOn.Strict }) {
		since = max(since, r.undecidedAt)
	}
	return r.local()-since < int64(r.Quiet)
}

// renewable returns a retryable error if this node lacks a part's estimate, or if the part is
// settled and this node has no record of its renewal, whose ID is the second parameter. In the
// latter case, the node cannot tell a call that has ended from one that was renewed on another node
// a moment ago.
func (r *Reservations) renewable(p *part, next reservations.ID) error {
	heard := p.rec != nil && p.rec.Known()
	if heard {
		_, settled := p.rec.Used()
		heard = !settled || r.find(next) != nil
	}
	if heard {
		return nil
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
		Detail: "the reservation has not reached this node yet, or was already settled; nothing was changed; " +
			"retry up to three times, a second apart, then make a new reservation"}
}

// renewalID returns the ID for a renewal. It is that of nextID, with the creation time moved into
// the current window of all quotas, because the rest of the estimate is taken there and has to be
// settled there. A retry gets the ID of its first attempt, even if a window has ended since.
func (r *Reservations) renewalID(old reservations.ID, group string, parts []part, now, ttl int64) reservations.ID {
	if next, found := r.earlierRenewal(old, group, parts); found {
		return next
	}
	next := r.nextID(old, now, ttl)
	made, _ := next.Made()
	for _, p := range parts {
		if p.rec == nil {
			continue
		}
		for _, l := range r.chainOf(p.rec.Limit) {
			if !r.staysAside(r.shareRecord(p.rec, l.Name)) {
				made = max(made, l.Start().Unix())
			}
		}
	}
	next = reservations.NewID([12]byte(next[:12]), made, next.Deadline())
	r.checkID(&next, "")
	if first := parts[0].rec; first != nil {
		next = r.tagIfOrdinary(next, group, first.Limit)
	}
	return next
}

// nextID derives the ID of a renewal from the old ID and the ttl, in seconds. The new deadline is a
// whole number of ttls from the old one, and one to two ttls from now, so a retry within the same
// interval gets the same ID. The ID keeps the creation time of the first reservation.
func (r *Reservations) nextID(old reservations.ID, now, ttl int64) reservations.ID {
	steps, rest := (now+ttl-old.Deadline())/ttl, (now+ttl-old.Deadline())%ttl
	if rest > 0 {
		steps++
	}
	made, known := old.Made()
	if !known {
		made = r.Wall().Unix()
	}
	id := reservations.NewID(successor(old), made, old.Deadline()+steps*ttl)
	r.checkID(&id, "")
	return id
}

// successor returns the random part of the IDs of a reservation's renewals.
func successor(old reservations.ID) [12]byte {
	sum := sha256.Sum256(old[:12])
	sum[0] &^= 8 // as in newID, so that the text does not begin with '-'
	if isSlot(old) {
		copy(sum[10:], slotMark)
	}
	return [12]byte(sum[:])
}

// earlierRenewal returns the ID under which a reservation has been renewed, whatever its deadline.
// Caller holds mu.
func (r *Reservations) earlierRenewal(old reservations.ID, group string, parts []part) (next reservations.ID, found bool) {
	next = reservations.NewID(successor(old), 0, 0)
	var tries []*reservation
	for i := range parts {
		tries = append(tries, r.attempts(r.partID(next, group, parts[i].limit))...)
	}
	if made, known := old.Made(); known { // leave out the renewals of an earlier call that had the same idempotency key
		tries = slices.DeleteFunc(tries, func(rec *reservation) bool { return rec.made() < made })
	}
	if len(tries) == 0 {
		return next, false
	}
	// Copy the checksum too, as it may include a hash of the limit's name (see id_tag.go). For a
	// group, clientID replaces the checksum.
	copy(next[12:], slices.MaxFunc(tries, compareHolders).ID[12:])
	return next, true
}
