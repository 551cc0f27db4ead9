package strict

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// Commit appends batches of up to durable.MaxBatch bytes in total to the log. If it returns true,
// this node and the leader have applied them, so every later decision counts them. Otherwise they
// may still be committed.
func (s *Service) Commit(writes []durable.Batch) bool { return s.CommitIn(group.Term{}, writes) }

// CommitIn is like Commit for writes that were validated against the state of one term, and must
// not be appended in another. The zero term allows any term.
func (s *Service) CommitIn(term group.Term, writes []durable.Batch) bool {
	deadline := time.Now().Add(Deadline)
	wasLeader := s.Coordinates()
	r := &request{writes: writes, isIdempotent: true, term: term, weight: streamWeight + 1} // too heavy to share a batch
	if s.enqueue(r, deadline) == nil {
		return false
	}
	s.denials.clear()
	if wasLeader && s.Coordinates() {
		return true
	}
	// A node without a log has not applied the writes, so merge them here. A follower can apply an
	// entry before the leader does, so also send an empty request that the leader holds back until
	// it has applied the entry.
	merged := s.merge(&entry{writes: writes, madeMS: s.Limiter.Now().UnixMilli()}) == nil
	return merged && s.enqueue(&request{after: r.entry, isIdempotent: true}, deadline) != nil
}

// SendAll commits all strict buckets and records of this node. After a restore, the leader would
// otherwise decide without them until gossip arrives.
func (s *Service) SendAll(ctx context.Context) {
	send := func(kind uint8, pack func(cursor uint32) ([]byte, uint32)) bool {
		for cursor := uint32(0); ctx.Err() == nil; {
			var page []byte
			page, cursor = pack(cursor)
			if len(page) > 0 && !s.Commit([]durable.Batch{{Kind: kind, Data: page}}) {
				return false
			}
			if cursor == 0 {
				return true
			}
		}
		return false
	}
	buckets := func(cursor uint32) ([]byte, uint32) { return s.Limiter.PackStrict(0, 1, cursor, durable.MaxBatch) }
	records := func(cursor uint32) ([]byte, uint32) { return s.Reservations.PackStrict(cursor, durable.MaxBatch) }
	if !send(account.BucketsKind, buckets) || !send(account.ReservationsKind, records) {
		s.Config.Log.Warn("the restored state of strict limits is not in their log; gossip delivers it")
	}
}

// diskPatience is the longest time that a charge or a settlement waits for its write to the journal.
const diskPatience = 250 * time.Millisecond

// JournalParts writes records that are not in the log to the journal, with their buckets.
func (s *Service) JournalParts(parts []reserve.Part) { s.journal(nil, parts) }

// CommitParts is like JournalParts, but waits until a majority of the voters has synced them.
func (s *Service) CommitParts(parts []reserve.Part) error {
	_, err := s.Journal.Commit(context.Background(), s.batchesOf(nil, parts))
	return err
}

func (s *Service) journal(asks []limiter.Ask, parts []reserve.Part) {
	ctx, cancel := context.WithTimeout(context.Background(), diskPatience)
	defer cancel()
	wait := s.Journal.Record(s.batchesOf(asks, parts))
	_ = wait(ctx) // the journal logs a failure
}

func (s *Service) batchesOf(asks []limiter.Ask, parts []reserve.Part) []durable.Batch {
	buckets, records := s.Reservations.PackLogged(asks, parts)
	// Tagged records (see Reservation.Tagged) belong to another collection, so they get a batch of
	// their own.
	var plain, tagged reservations.Packer
	_ = reservations.Each(records, func(r *reservations.Reservation) { // cannot fail, because Pack has just encoded them
		if r.Tagged() {
			tagged.Add(r, durable.MaxBatch)
		} else {
			plain.Add(r, durable.MaxBatch)
		}
	})
	batches := []durable.Batch{
		{Kind: account.BucketsKind, Data: buckets},
		{Kind: account.ReservationsKind, Data: plain.Take(nil)},
		{Kind: account.KeysKind, Data: tagged.Take(nil)},
	}
	return slices.DeleteFunc(batches, func(b durable.Batch) bool { return len(b.Data) == 0 })
}
