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
	"github.com/openclaw/edge/node/limiter"
)

// MaxRenewal is the longest time that one renewal may ask for.
const MaxRenewal = 30 * time.Minute

// Renew ends a reservation with what has been used so far, and reserves the rest of its estimate under a new id, in one step. So a long call
// can have a short ttl: if its client dies, what it reported stays counted, and the rest comes back soon. A running call is
// never refused for want of tokens. Sent again, it returns the same new id on every node that has heard of it.
func (r *Reservations) Renew(id string, ttl time.Duration, used func(l *limiter.Limit) (int64, error)) (out Reserved, err error) {
	var rest renewalRest
	if out, err = r.renewHere(id, ttl, used, &rest); err != nil {
		return out, err
	}
	if forward := rest.forward; forward != nil {
		if !limiter.Forward(r.Takes, forward) {
			return out, errRenewalUndecided
		}
		return Reserved{ID: forward.ID, Expires: forward.Expires}, nil
	}
	if tried, confirmed := r.share(rest.changed); tried && !confirmed {
		return Reserved{}, errRenewalUndecided
	}
	return out, nil
}

// renewalRest is what is left to do for a renewal once the table is unlocked.
type renewalRest struct {
	changed []Part
	forward *limiter.Operation // if it is not nil, nothing has changed
}

// renewHere renews a reservation in this table, unless that is up to the leader. Each new part comes before the one that it replaces, here and in gossip, so that no
// node sees a slot of a concurrency limit free in between.
func (r *Reservations) renewHere(id string, ttl time.Duration, used func(l *limiter.Limit) (int64, error), todo *renewalRest) (out Reserved, err error) {
	if ttl < MinTTL || ttl > MaxRenewal {
		return out, api.Refuse("ttl %v is out of range for a renewal (%v to %v); use a value such as ttl=60s", ttl, MinTTL, MaxRenewal)
	}
	wall := r.Wall()
	now := wall.Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	_, group, _ := strings.Cut(id, ".")
	base, err := r.parseID(id, now)
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) && refusal.Status == http.StatusGone { // its renewal may outlast it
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
		parts = append(parts, doubtful...) // renewable waits for them
	}
	// The clock is up to a tick old. Rounded down, it could end the reservation before its ttl.
	next := r.renewalID(base, group, parts, wall.Round(time.Second).Unix(), int64((ttl+time.Second-1)/time.Second))
	most := r.bounds.ofPeers() // a running call is no reason to refuse new ones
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
		if to := r.partID(next, group, p.limit); r.find(to) == nil || !r.find(to).Known() {
			r.reserveRemainder(p, to, now)
		}
		r.end(p.rec, p.used, now)
		todo.changed = append(todo.changed, r.partID(next, group, p.limit), p.id)
	}
	r.counts.renewed.Add(1)
	out.ID, out.Expires = r.clientID(next, group), time.Unix(next.Deadline(), 0).UTC()
	return out, nil
}

// mayArrive reports whether missing parts of a reservation may still be on their way, given one that is here. A strict part may wait for
// the end of an election. Caller holds mu.
func (r *Reservations) mayArrive(missing []part, here *reservation) bool {
	since := here.linkedAt
	if slices.ContainsFunc(missing, func(p part) bool { return p.reservedOn != nil && p.reservedOn.Strict }) {
		since = max(since, r.undecidedAt)
	}
	return r.local()-since < int64(r.Quiet)
}

// renewable refuses a renewal if this node has not heard of the reservation, or of what became of it. It cannot tell a call that has ended from
// one that was renewed elsewhere a moment ago.
func (r *Reservations) renewable(p *part, next reservations.ID) error {
	heard := p.rec != nil && p.rec.Known()
	if heard {
		_, settled := p.rec.Used()
		heard = !settled || r.find(next) != nil
	}
	if heard {
		return nil
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true, Detail: "the reservation has not reached this node yet, or was already settled; nothing was changed; retry up to three times, a second apart, then make a new reservation"}
}

// renewalID is nextID, made in the present window of all quotas: the rest of the estimate is taken there, and has to be settled there. A retry
// finds the id of its first try, also if a window has ended since.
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
	return next
}

// nextID depends on the old id and the ttl alone, within one ttl: a renewal that is sent again gets the same id. It ends a whole number of
// ttls from the old end, one to two of them from now, and keeps the second in which the first reservation was made.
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
	sum[0] &^= 8 // as newID has it
	if isSlot(old) {
		copy(sum[10:], slotMark)
	}
	return [12]byte(sum[:])
}

// earlierRenewal returns the ID under which a reservation has been renewed, whatever its deadline. Caller holds mu.
func (r *Reservations) earlierRenewal(old reservations.ID, group string, parts []part) (next reservations.ID, found bool) {
	next = reservations.NewID(successor(old), 0, 0)
	var tries []*reservation
	for i := range parts {
		tries = append(tries, r.attempts(r.partID(next, group, parts[i].limit))...)
	}
	if made, known := old.Made(); known { // an earlier call may have had the same idempotency key
		tries = slices.DeleteFunc(tries, func(rec *reservation) bool { return rec.made() < made })
	}
	if len(tries) == 0 {
		return next, false
	}
	copy(next[12:], slices.MaxFunc(tries, compareHolders).ID[12:])
	r.checkID(&next, "")
	return next, true
}
