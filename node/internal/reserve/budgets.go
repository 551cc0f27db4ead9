package reserve

import "github.com/openclaw/edge/crdt/reservations"

// Each record counts against one budget, so that a flood of one kind cannot displace another.
const (
	keysBudget         = iota // requests with an idempotency key
	resetsBudget              // requests with an idempotency key that reset a quota
	reservationsBudget        // reservations, with or without an idempotency key
	waitingBudget             // settlements of reservations that have not reached this node
	budgets
)

// bounds holds the sizes of the budgets. Records from peers and stores may exceed them by a
// quarter: see ofPeers.
type bounds struct {
	all     int // memory for reservations, in the unit of Reservations.size
	waiting int // placeholders for settlements of reservations that have not reached this node
	share   int // unfinished reservations on one key; checked only for those that this node makes
	keys    int // requests in each of keysBudget and resetsBudget
}

// frozenPerFull is how many frozen (compacted) records use as much memory as one full record. The
// data that the frozen records of one request share counts as one more frozen record. See freeze.go.
const frozenPerFull = 5

// defaultBounds holds the budgets that a node uses. A settlement that arrives before its
// reservation is kept as a placeholder record. A peer can hold up to all*frozenPerFull reservations
// in compacted form, so waiting allows as many placeholders: every one of those reservations can
// then be settled on this node before gossip has delivered any of them.
var defaultBounds = bounds{all: 1_000_000, waiting: 1_000_000 * frozenPerFull, share: 1_000_000 / 4, keys: 500_000}

// ofPeers returns the bounds for records that another node has already accepted.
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

// count returns the number of reservation records. A group's reservation has one record for each
// limit that is settled. Caller holds mu.
func (r *Reservations) count() int {
	return int(r.held.Load()) - r.keyed[keysBudget] - r.keyed[resetsBudget]
}

// size returns the memory that reservations use, in units of one full record, which is about 500
// bytes. Caller holds mu.
func (r *Reservations) size() int {
	frozen := r.frozen.counts[reservationsBudget]
	return r.count() - r.states[reservationWaiting] - frozen.parts + (frozen.calls+frozen.parts+frozenPerFull-1)/frozenPerFull
}

// requests returns how many requests count against keysBudget or resetsBudget. A request has one
// record per limit, and each record counts as a request until they are frozen (compacted). Caller
// holds mu.
func (r *Reservations) requests(budget int) int {
	frozen := r.frozen.counts[budget]
	return r.keyed[budget] - frozen.parts + frozen.calls
}

// admits reports whether there is room for a new record from a peer or a store. Caller holds mu.
func (r *Reservations) admits(in *reservations.Reservation) bool {
	most := r.bounds.ofPeers()
	switch {
	case in.Request != reservations.Reserve:
		return r.requests(budgetOf(in.Request)) < most.keys
	case in.Known():
		return r.size() < most.all
	default:
		return r.states[reservationWaiting] < most.waiting
	}
}
