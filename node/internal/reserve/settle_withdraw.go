package reserve

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

// A settlement that arrives before its reservation gets status 202, and waits in a placeholder
// record. If the caller repeats the settlement and the reservation is lost, the node withdraws the
// settlement and returns 410, so that the caller charges the usage instead. The withdrawal is a
// separate record, which is replicated and stored. If the reservation arrives after all, the
// withdrawal voids it.

// reconfirmWithin is how long members have to confirm that they lack the reservation of a repeated
// settlement. It is shorter than the clients' timeout, because a client that times out would treat
// this healthy node as failed.
const reconfirmWithin = 150 * time.Millisecond

// withdrawalID returns the ID of the record that withdraws a part's settlement. An ID contains a
// deadline, which determines how long its record is kept. The withdrawal must outlive the part, so
// it gets a later deadline: the latest one that every release accepts.
func withdrawalID(id Part) Part {
	sum := sha256.Sum256(append([]byte("withdrawn "), id[:]...))
	made, _ := id.Made()
	return reservations.NewID([12]byte(sum[:]), id.Deadline(), max(id.Deadline()+1, made+int64(MaxTTL/time.Second)))
}

// isWithdrawn reports whether a part's settlement has been withdrawn. Caller holds mu.
func (r *Reservations) isWithdrawn(id Part) bool { return r.placeOf(withdrawalID(id)) != 0 }

// withdrawIfLost withdraws a repeated settlement if its reservation is lost. It reports whether the
// settlement is withdrawn, by this call or an earlier one.
func (r *Reservations) withdrawIfLost(id string) bool {
	lost := r.isLost(id)
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	parts, err := r.findParts(nil, id, now)
	if err != nil {
		return false
	}
	lost = lost && !hasEstimate(parts) // the reservation may have arrived meanwhile
	if !lost && !slices.ContainsFunc(parts, func(p part) bool { return r.isWithdrawn(p.id) }) {
		return false
	}
	for i := range parts {
		r.withdraw(id, &parts[i], now)
	}
	return true
}

// isLost reports whether a settlement should stop waiting for its reservation.
func (r *Reservations) isLost(id string) bool {
	lastChance, overdue := r.isOverdue(id)
	if !overdue || !r.mayDeclareLost() {
		return false
	}
	if r.Wall().Unix() < lastChance {
		return r.othersLack(estimateOnly+id, reconfirmWithin)
	}
	// The placeholder is about to expire, and after that nobody can tell whether the settlement has
	// counted. So stop waiting for the unreachable members, and decide if at least half of all
	// members are reachable.
	state := r.Refill.State.Load()
	return state.Majority || 2*state.Reachable == state.Members
}

// isOverdue reports whether a settlement has waited for its reservation for at least a lease, which
// is the time that it takes to notice a crashed member. lastChance is the Unix time, in seconds,
// one minute before the waiting settlement is forgotten.
func (r *Reservations) isOverdue(id string) (lastChance int64, overdue bool) {
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	parts, err := r.findParts(nil, id, now)
	if err != nil || hasEstimate(parts) || parts[0].rec == nil {
		return 0, false
	}
	placeholder := parts[0].rec
	return placeholder.lastChance(), r.local()-placeholder.changed >= int64(r.Refill.Lease)
}

// withdraw records and logs the withdrawal of one part of the reservation id. Caller holds mu.
func (r *Reservations) withdraw(id string, p *part, now int64) {
	used, settled := p.usedBefore()
	if !settled {
		return
	}
	if !r.isWithdrawn(p.id) {
		withdrawal := r.getOrCreate(withdrawalID(p.id), reservations.Reserve, now)
		r.end(withdrawal, 0, now)
		attrs := []any{"id", id, "used", used}
		if p.limit != "" {
			attrs = append(attrs, "limit", p.limit)
		}
		dropped.LogUsage(r.Dropped, "a reservation was lost; its caller is told to charge the usage", attrs...)
	}
	r.voidIfWithdrawn(p.rec, now)
}

// voidIfWithdrawn cancels a reservation whose caller has been told to charge its usage. Caller
// holds mu.
func (r *Reservations) voidIfWithdrawn(rec *reservation, now int64) {
	if !rec.Known() || rec.Void || !r.isWithdrawn(rec.ID) {
		return
	}
	rec.Settle(0) // a void record cannot be encoded without a settlement
	rec.Void = true
	r.restate(rec, now)
	r.touch(rec, false)
	r.note(rec, r.local())
}

// reportUnmatched is called for each record that is being forgotten. If it is a placeholder whose
// reservation never arrived and whose settlement was not withdrawn, its usage is never billed, so
// reportUnmatched counts and logs it. Caller holds mu.
func (r *Reservations) reportUnmatched(rec *reservation) {
	used, _ := rec.Used()
	if rec.Known() || used <= 0 || r.isWithdrawn(rec.ID) {
		return
	}
	made, _ := rec.ID.Made()
	attrs := []any{"id", idText(rec.ID), "used", used, "reserved_at", time.Unix(made, 0).UTC()}
	r.Dropped.Record(dropped.SettlementUnmatched, attrs...)
	dropped.LogUsage(r.Dropped, "a reservation was lost, and its usage is not billed", attrs...)
}
