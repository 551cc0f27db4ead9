package reserve

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

// A record is normally forgotten when its retention period ends by the wall clock. For strict
// limits, the horizon is used instead of the wall clock. The horizon is a time that the leader
// advances through the Raft log, and that stands still during an outage, so the records survive the
// outage. A record whose retention ends after the horizon is applied to its bucket, unless the
// leader knows that this has been done. One whose retention ends before the horizon is dropped on
// arrival.
//
// A record is overdue if its retention has ended by the wall clock, and only the horizon keeps it.

const (
	// maxGrace is the longest time, in seconds, for which the horizon stands still after an outage,
	// so that gossip and callers can catch up.
	maxGrace = 60
	// lateRetention is how much longer it stands still, in seconds, if a voter starts with an
	// overdue record that has yet to be applied. A snapshot can save that record before the leader
	// applies it, and a restore trusts such a copy for this long: see StoredRecords.isObsolete.
	lateRetention = int64(reservations.Kept / time.Second)
	// maxAbsence is the longest time, in seconds, for which the horizon waits for an unreachable
	// member, which may hold usage that the leader has yet to charge.
	maxAbsence = 24 * 60 * 60
)

// horizon is this node's view of the horizon. Its times are Unix seconds. grace, retention and
// overdue are guarded by Reservations.mu.
type horizon struct {
	at        atomic.Int64 // the current horizon; 0 if this node has started without data
	next      atomic.Int64 // the horizon that this node would propose as the leader
	isDue     atomic.Bool  // a record is overdue
	checked   atomic.Int64 // when followClock last ran
	grace     int64        // seconds of normal operation that must pass before horizon.next advances again
	retention int64        // further such seconds, unless the table is half full: see lateRetention
	overdue   []uint32     // indexes in Reservations.places of the records that only the horizon keeps
}

// Horizon returns the time before which this node may have forgotten records of strict limits.
func (r *Reservations) Horizon() int64 { return r.horizon.at.Load() }

// RaiseHorizon advances the horizon to a time in Unix seconds, unless it is later already. The time
// comes from this node's last run, from the log, or from a peer whose state this node has copied.
func (r *Reservations) RaiseHorizon(to int64) {
	if to <= r.Horizon() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raiseHorizon(to)
}

// NextHorizon returns the Unix time in seconds up to which ended records could now be
// forgotten, and whether any record is kept only because the horizon has not advanced yet. The
// horizon is the time, set by the leader through the log, before which nodes may forget records.
func (r *Reservations) NextHorizon() (at int64, isDue bool) {
	h := &r.horizon
	return max(h.at.Load(), h.next.Load()), h.isDue.Load()
}

func (r *Reservations) raiseHorizon(to int64) {
	h := &r.horizon
	if to <= h.at.Load() {
		return
	}
	overdue := h.overdue
	now := r.Wall().Unix()
	previous := h.at.Swap(to)
	if previous == 0 { // this node had no saved horizon, so it learns only now how long the outage was
		h.grace = max(h.grace, min(now-to, maxGrace))
	}
	h.overdue = nil
	h.isDue.Store(false)
	if len(overdue) > reviewMost { // leave the rest to the ticks, so that applying the log is not delayed
		r.due[r.second] = append(r.due[r.second], overdue[reviewMost:]...)
		overdue = overdue[:reviewMost]
	}
	for _, at := range overdue {
		if rec := r.at(at); rec != nil && now > rec.KeptUntil() { // otherwise another record has reused this index
			r.expire(rec, at)
		}
	}
}

// followClock updates the next horizon, at most once a second. A pause of this process counts as an
// outage.
func (r *Reservations) followClock(now int64) {
	h := &r.horizon
	before := h.checked.Swap(now)
	if before == now {
		return
	}
	_, available := r.Takes.Coordinates()
	reachesAll := r.Refill.State.Load().ReachesAll(r.View())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLimits(r.Takes.InForce())
	h.at.Store(min(h.at.Load(), now)) // the clock may have been set back
	h.next.Store(min(h.next.Load(), now))
	before = cmp.Or(before, h.at.Load(), now)
	extendGrace := func() { h.grace = min(h.grace+max(0, now-before), maxGrace) }
	switch {
	case r.caughtUp() && !r.Takes.HasStrict():
		r.raiseHorizon(now)
	case !r.caughtUp() || !available || now > before+2:
		extendGrace()
	case !reachesAll && !r.isHalfFull():
		extendGrace()
		// Advance in steps of maxGrace, because each advance visits all overdue records.
		h.next.Store((now - maxAbsence) / maxGrace * maxGrace)
	case h.grace > 0:
		h.grace--
	case h.retention > 0 && !r.isHalfFull() && !r.isNonVoter():
		h.retention--
	default:
		h.retention = 0
		h.next.Store(now)
	}
}

// isNonVoter reports whether this node never votes. Such a node does not get the leader's horizon,
// and shows usage that the leader has dropped until its own horizon advances.
func (r *Reservations) isNonVoter() bool {
	return slices.ContainsFunc(r.View().Members, func(m gossip.Member) bool { return m.Node == r.Node && m.NonVoter })
}

// isHalfFull reports whether reservations or idempotency keys use half of their memory budget. For
// idempotency keys, it compares with what callers without an API token may fill, which is itself
// half of the budget. Caller holds mu.
func (r *Reservations) isHalfFull() bool {
	return r.size() > r.bounds.all/2 || r.requests(keysBudget) > r.bounds.keys/4
}

// endsByHorizon reports whether a record may belong to a strict limit. Such a record is forgotten
// by the horizon, a clock that stands still during an outage, and not by the wall clock.
func (r *Reservations) endsByHorizon(rec *reservations.Reservation) bool {
	return r.Takes.HasStrict() && (!rec.Known() || r.leadsToStrict(rec.Limit))
}

// keepsOverdue reports whether a reservation can still be settled after its retention has ended,
// because the horizon has kept it. Caller holds mu.
func (r *Reservations) keepsOverdue(id reservations.ID) bool {
	rec := r.partsOf(family(id[:]))
	if rec == nil {
		rec = r.peek(id)
	}
	return rec != nil && r.endsByHorizon(&rec.Reservation) && !id.Absent(r.committed().horizon.at.Load())
}

// expire forgets a record whose retention has ended, unless the horizon keeps it. Once the table is
// half full, a record that cannot affect a strict limit is forgotten anyway, so that an outage of
// the log does not fill the table. Caller holds mu.
func (r *Reservations) expire(rec *reservation, at uint32) {
	isKept := r.endsByHorizon(&rec.Reservation) && rec.KeptUntil() >= r.horizon.at.Load()
	if !isKept || !r.mayBeStrict(rec) && r.isHalfFull() {
		r.reportUnpaid(rec)
		r.remove(at)
		return
	}
	r.listOverdue(at)
	if r.places[at].rec != nil {
		r.enqueue(rec)
	}
}

func (r *Reservations) listOverdue(at uint32) {
	r.horizon.overdue = append(r.horizon.overdue, at)
	r.horizon.isDue.Store(true)
}

// reportUnpaid counts and logs a record that is being forgotten, if it has usage that the leader
// has never charged.
func (r *Reservations) reportUnpaid(rec *reservation) {
	used, _ := rec.Used()
	if used <= 0 || !rec.Known() || rec.isFinal() || !r.endsByHorizon(&rec.Reservation) {
		return
	}
	attrs := []any{"limit", rec.Limit, "key", rec.Key, "used", used, "id", idText(rec.ID)}
	r.Dropped.Record(dropped.ChargeLate, "limit", rec.Limit)
	dropped.LogUsage(r.Dropped, "usage has reached the log of strict limits too late, and is not billed unless its caller has repeated it", attrs...)
}
