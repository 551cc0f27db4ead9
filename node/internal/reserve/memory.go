package reserve

import "github.com/openclaw/edge/node/internal/support/private"

// The average heap of each item, in bytes.
const (
	heapPerRecord = 450 // the unit of Reservations.size
	heapPerKey    = 300
)

func init() {
	private.ReservationBytes = func(reservations any) (reserved, keys int64) {
		r := reservations.(*Reservations)
		r.mu.Lock()
		defer r.mu.Unlock()
		records := r.size() + r.states[reservationWaiting]
		return int64(records) * heapPerRecord, int64(r.requests(keysBudget)+r.requests(resetsBudget)) * heapPerKey
	}
	private.IsReserved = func(reservations any) func(limit, key string) bool {
		s := &reservations.(*Reservations).shares
		return func(limit, key string) bool {
			s.mu.RLock()
			defer s.mu.RUnlock()
			return s.find(limit, key) != nil
		}
	}
}
