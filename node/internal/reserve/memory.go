package reserve

// The average heap of each item, in bytes.
const (
	heapPerRecord = 450 // the unit of Reservations.size
	heapPerKey    = 300
)

// HeapBytes returns the heap that is needed for reservations, and for idempotency keys.
func (r *Reservations) HeapBytes() (reserved, keys int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	records := r.size() + r.states[reservationWaiting]
	return int64(records) * heapPerRecord, int64(r.requests(keysBudget)+r.requests(resetsBudget)) * heapPerKey
}

// IsReserved reports whether a key has an unfinished reservation. It may be called under any lock.
func (r *Reservations) IsReserved(limit, key string) bool {
	r.shares.mu.RLock()
	defer r.shares.mu.RUnlock()
	return r.shares.find(limit, key) != nil
}
