package account

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/support/delay"
)

// clockMargin is the largest expected disagreement between nodes about the time of a use or a write.
const clockMargin = 100 * time.Millisecond

// Erased is the outcome of an erasure.
type Erased struct {
	durable.Receipt
	Unblocked bool
}

// Erase discards a customer's account, grants, usage and reservations on all nodes.
//
// The erasure is recorded in a tombstone, and all of the customer's data from before the
// tombstone's time is discarded. That time is near the end of an upcoming second, because
// reservations record their creation time only to the second. Erase returns after that time has
// passed. As a result, everything from before the call is discarded, and all usage after it counts.
func (s *Service) Erase(ctx context.Context, key, value string) (out Erased, err error) {
	if err := s.awaitStart(ctx); err != nil {
		return out, err
	}
	values, err := InOneSet(s.Limiter, func() ([]string, error) { return s.erasedValues(key, value) })
	if err != nil {
		return out, err
	}
	// Wait, so that the clock readings in the tombstone are later than all earlier usage on any node.
	if !delay.Sleep(ctx, clockMargin) {
		return out, ctx.Err()
	}
	at := s.Limiter.Now().Add(2 * clockMargin).Truncate(time.Second).Add(time.Second - clockMargin)
	w := write{needsLeader: s.hasStrictKey(key)}
	s.mu.Lock()
	for _, value := range values {
		out.Unblocked = out.Unblocked || s.Customers.Of(key, value).Blocked
	}
	for _, e := range plan.Erase(s.Customers, key, values, ledger.Erasure{At: crdt.StampAt(at), Clock: s.Limiter.Readings(), Sources: s.sourcesOf(key)}) {
		w.add(&e)
	}
	s.mu.Unlock()
	s.purge()
	if out.Receipt, err = s.commit(ctx, &w); err == nil {
		delay.Sleep(ctx, at.Add(2*clockMargin).Sub(s.Limiter.Now()))
		s.purge()
	}
	return out, err
}

// sourcesOf returns the set of limits that have a key part with this name, including the internal
// limits that store their lockouts. An erasure records that set.
func (s *Service) sourcesOf(key string) ledger.Sources {
	all := ledger.NoSources
	for _, l := range s.Limiter.InForce().All {
		if !slices.ContainsFunc(l.Keys, func(name string) bool { return strings.EqualFold(name, key) }) {
			continue
		}
		all.Add(ledger.SourceOf(l.Name, l.Places))
		if l.Locks != nil {
			all.Add(ledger.SourceOf(l.Locks.Name, l.Places))
		}
	}
	return all
}

// FinishErasures discards the data of all erased customers and returns the number of erasures that
// this node has received. Snapshots call it because the background loop in Service.Run may not have
// processed the latest erasures yet.
func (s *Service) FinishErasures() uint64 {
	count := s.Customers.ErasureCount()
	if s.finished.Load() != count {
		s.purge()
		s.finished.Store(count) // only after the purge, because a backup and a snapshot may call concurrently
	}
	return count
}

// purge discards the grants, reservations and buckets that erased customers had before their erasure.
func (s *Service) purge() {
	s.Customers.SetRenames(s.isRename)
	s.Customers.Purge(func(limit string) []string {
		if l := s.Limiter.Find(limit); l != nil {
			return l.Keys
		}
		return nil
	})
	if s.Reservations != nil {
		s.Reservations.PurgeErased() // before the buckets, because reservations charge buckets
	}
	s.Limiter.PurgeErased()
}

// isRename reports whether the present name of one part of a grant's key stands for the customer
// who got the grant. erasedIn has the limits that used that name when it was erased. It does if the
// key still has the same source. It also does if no limit has the grant's own name any more,
// because the customer could not be erased otherwise.
func (s *Service) isRename(g *ledger.Grant, part int, erasedIn ledger.Sources) bool {
	if g.Source != 0 && erasedIn.MayHave(g.Source) { // a stored grant may have no source
		return true
	}
	l := s.Limiter.Find(g.Limit)
	if l == nil || part >= len(g.Owners) || !erasedIn.MayHave(ledger.SourceOf(l.Name, l.Places)) {
		return false
	}
	return !slices.ContainsFunc(s.Limiter.KeyNames(), func(name string) bool {
		return slices.Contains(plan.Owners(slices.Repeat([]string{name}, len(g.Owners)), g.Key), g.Owners[part])
	})
}
