package account

import (
	"context"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
)

// eraseMargin is by how much nodes may disagree on when a bucket was last used.
const eraseMargin = 100 * time.Millisecond

// Erased is the outcome of an erasure.
type Erased struct {
	durable.Receipt
	Unblocked bool
}

// Erase discards a customer's account, grants, usage and reservations on all nodes.
//
// Its tombstone has the end of a second that is yet to come, because reservations tell only the second in which they were made. Erase returns
// after that time. So everything from before the call is discarded, and everything after it counts.
func (s *Service) Erase(ctx context.Context, key, value string) (out Erased, err error) {
	if err := s.awaitStart(ctx); err != nil {
		return out, err
	}
	values, err := InOneSet(s.Limiter, func() ([]string, error) { return s.erasedValues(key, value) })
	if err == nil {
		err = s.withVersions(ctx, func(v versions) error { return v.require("erasures") })
	}
	if err != nil {
		return out, err
	}
	// Earlier usage on any node must be below the tombstone's readings.
	if !sleep(ctx, eraseMargin) {
		return out, ctx.Err()
	}
	at := s.Limiter.Now().Add(2 * eraseMargin).Truncate(time.Second).Add(time.Second - eraseMargin)
	var w write
	s.mu.Lock()
	for _, value := range values {
		out.Unblocked = out.Unblocked || s.Customers.Of(key, value).Blocked
	}
	for _, e := range s.Customers.Erase(key, values, crdt.StampAt(at), s.Limiter.Readings()) {
		w.add(&e)
	}
	s.mu.Unlock()
	s.purge()
	if out.Receipt, err = s.commit(ctx, &w); err == nil {
		sleep(ctx, at.Add(2*eraseMargin).Sub(s.Limiter.Now()))
		s.purge()
	}
	return out, err
}

// FinishErasures returns the number of tombstones that have arrived, after it has discarded their customers' data. Snapshots call it, as Run may
// not have got to that yet.
func (s *Service) FinishErasures() uint64 {
	count := s.Customers.ErasureCount()
	if s.finished.Load() != count {
		s.purge()
		s.finished.Store(count) // only now, as a backup and a snapshot may call at once
	}
	return count
}

// purge discards what erased customers had before their erasure.
func (s *Service) purge() {
	s.Customers.Purge(func(limit string) []string {
		if l := s.Limiter.Find(limit); l != nil {
			return l.Keys
		}
		return nil
	})
	if s.Reservations != nil {
		s.Reservations.PurgeErased() // first, as they charge buckets
	}
	s.Limiter.PurgeErased()
}
