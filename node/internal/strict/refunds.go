package strict

import (
	"context"
	"sync"

	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/reserve"
)

// Older members gossip a bucket and a reservation separately. If the next coordinator had a refund in the bucket but not in the reservation, it
// would refund again. So a refund is recorded in the reservation first, and credited only when a majority has stored that. A failure in between
// loses the refund.

// maxRefunds is how many reservations one message of confirmPendingRefunds holds.
const maxRefunds = 1000

// refund is what a reservation has yet to credit. Several goroutines may confirm it, and it credits once.
type refund struct{ credit func() }

// AfterStored calls credit once a majority has stored a reservation as it is now, or never if this node stops coordinating first.
func (s *Service) AfterStored(id reserve.Part, credit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.election.Status().Serving {
		return
	}
	earlier := s.refunds[id]
	s.refunds[id] = &refund{sync.OnceFunc(func() {
		if earlier != nil {
			earlier.credit()
		}
		credit()
	})}
}

// confirmRefunds replicates those of some reservations that have a refund, and then credits it.
func (s *Service) confirmRefunds(ctx context.Context, term election.Term, parts []reserve.Part) {
	if len(parts) == 0 {
		return
	}
	var c changes
	var due []*refund
	s.mu.Lock()
	for _, id := range parts {
		if r := s.refunds[id]; r != nil {
			c.reservations, due = append(c.reservations, id), append(due, r)
		}
	}
	s.mu.Unlock()
	if len(due) == 0 {
		return
	}
	if changed := s.pack(c); !s.replicate(ctx, term, changed, s.journal(changed)) {
		return
	}
	for _, r := range due {
		r.credit()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, id := range c.reservations {
		if s.refunds[id] == due[i] {
			delete(s.refunds, id)
		}
	}
}

// confirmPendingRefunds starts to confirm the refunds that no request waits for, such as those of expired reservations.
func (s *Service) confirmPendingRefunds() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refunding || len(s.refunds) == 0 {
		return
	}
	var parts []reserve.Part
	for id := range s.refunds {
		if parts = append(parts, id); len(parts) == maxRefunds {
			break
		}
	}
	term := s.election.Status().Term
	s.refunding = s.spawn(func() {
		ctx, cancel := s.whileRouteLasts()
		defer cancel()
		s.confirmRefunds(ctx, term, parts)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.refunding = false
	})
}
