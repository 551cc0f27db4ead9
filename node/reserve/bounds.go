package reserve

import "github.com/openclaw/edge/crdt/reservations"

// Each record counts against one budget, so that a flood of one kind cannot displace another.
const (
	keysBudget         = iota // requests with an idempotency key
	resetsBudget              // those that reset a quota
	reservationsBudget        // with or without a key
	waitingBudget             // settlements whose estimate is not known
	budgets
)

// bounds are the sizes of the budgets. Of what peers have admitted, a quarter more is kept.
type bounds struct {
	all     int // see size
	waiting int // parts
	share   int // unfinished reservations on one key: checked when one is made here, not for those of peers
	keys    int // requests, in each of the two budgets
}

// frozenPerFull is how many frozen parts, or calls without their parts, take the memory of one full record.
const frozenPerFull = 5

// There is room to settle all that a peer can hold, even if none of it has arrived here.
var defaultBounds = bounds{all: 1_000_000, waiting: 1_000_000 * frozenPerFull, share: 1_000_000 / 4, keys: 500_000}

func (b bounds) ofPeers() bounds {
	return bounds{all: b.all + b.all/4, waiting: b.waiting + b.waiting/4, keys: b.keys + b.keys/4}
}

func budgetOf(request reservations.Request) int {
	if request == reservations.QuotaReset {
		return resetsBudget
	}
	return keysBudget
}

func (rec *reservation) budget() int {
	switch {
	case rec.Request != reservations.Reserve:
		return budgetOf(rec.Request)
	case rec.Known():
		return reservationsBudget
	}
	return waitingBudget
}

// count returns the number of parts of reservations. Caller holds mu.
func (r *Reservations) count() int {
	return int(r.held.Load()) - r.keyed[keysBudget] - r.keyed[resetsBudget]
}

// size returns the memory that reservations use, in full records of some 500 bytes. Caller holds mu.
func (r *Reservations) size() int {
	frozen := r.frozen.counts[reservationsBudget]
	return r.count() - r.states[reservationWaiting] - frozen.parts + (frozen.calls+frozen.parts+frozenPerFull-1)/frozenPerFull
}

// requests returns the use of a budget of idempotency keys. Until a request is frozen, each of its parts counts. Caller holds mu.
func (r *Reservations) requests(budget int) int {
	frozen := r.frozen.counts[budget]
	return r.keyed[budget] - frozen.parts + frozen.calls
}

// admits reports whether there is room for a new record from a peer or a store. Caller holds mu.
func (r *Reservations) admits(in *reservations.Reservation) bool {
	switch most := r.bounds.ofPeers(); {
	case in.Request != reservations.Reserve:
		return r.requests(budgetOf(in.Request)) < most.keys
	case in.Known():
		return r.size() < most.all
	default:
		return r.states[reservationWaiting] < most.waiting
	}
}
