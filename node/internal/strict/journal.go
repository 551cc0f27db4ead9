package strict

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/reserve"
)

// diskPatience is how long a request waits for one disk before it turns to the other voters.
const diskPatience = 250 * time.Millisecond

// journal starts to write state that this node has in memory. The result returns nil once a crash would lose neither that nor the term.
func (s *Service) journal(st state) (wait func(context.Context) error) {
	if err := s.DiskFailure(); err != nil {
		return func(context.Context) error { return err }
	}
	var batches []durable.Batch
	for _, b := range split(st.buckets, splitBuckets) {
		batches = append(batches, durable.Batch{Kind: account.BucketsKind, Data: b})
	}
	records := split(st.reservations, splitReservations)
	if reservations.HasKeys(st.reservations) { // a node that is rolled back must still read the reservations
		records = splitReservations(st.reservations)
	}
	for _, b := range records {
		kind := uint8(account.ReservationsKind)
		if reservations.HasKeys(b) {
			kind = account.KeysKind
		}
		batches = append(batches, durable.Batch{Kind: kind, Data: b})
	}
	written := s.Journal.Record(batches)
	return func(ctx context.Context) error {
		if err := written(ctx); err != nil {
			return err
		}
		return s.term.wait(ctx)
	}
}

// JournalParts writes records that no coordinator has confirmed, with their buckets.
func (s *Service) JournalParts(parts []reserve.Part) {
	_ = briefly(context.Background(), s.journal(s.pack(changes{reservations: parts}))) // the journal logs a failure, and a charge is never denied
}

// journalAll journals all strict state in memory. Gossip journals nothing, so some of it may be on no disk of this node.
func (s *Service) journalAll(ctx context.Context, advance func()) error {
	return s.eachPage(func(st state) error {
		ctx, cancel := context.WithTimeout(ctx, pageTimeout)
		defer cancel()
		defer advance()
		return s.journal(st)(ctx)
	})
}

// SendAll sends all strict state in memory to the voters that this node reaches, and waits for them. After a restore, the coordinator would
// otherwise decide without it until gossip arrives.
func (s *Service) SendAll(ctx context.Context) {
	s.mu.Lock()
	term, voters := s.election.Status().Term, s.election.Replicas()
	s.mu.Unlock()
	var senders sync.WaitGroup
	for _, m := range voters {
		senders.Go(func() {
			send := func(st state) error {
				ctx, cancel := context.WithTimeout(ctx, pageTimeout)
				defer cancel()
				_, err := s.call(ctx, m, methodStore, encodeStore(term, st))
				return err
			}
			if err := s.eachPage(send); err != nil {
				s.Log.Debug("gossip will deliver the restored state of strict limits", "err", err)
			}
		})
	}
	senders.Wait()
}

// eachPage packs all strict state in memory. Unconfirmed records come first, together with their buckets.
func (s *Service) eachPage(write func(state) error) error {
	for _, pack := range []func(*state, uint32) uint32{
		func(st *state, _ uint32) uint32 {
			s.Reservations.Lock()
			defer s.Reservations.Unlock()
			st.buckets, st.reservations = s.records().PackPending()
			return 0
		},
		func(st *state, from uint32) (next uint32) {
			st.buckets, next = s.Limiter.PackStrict(0, 1, from, durable.MaxBatch)
			return next
		},
		func(st *state, from uint32) (next uint32) {
			st.reservations, next = s.Reservations.PackStrict(from, durable.MaxBatch)
			return next
		},
	} {
		for cursor, more := uint32(0), true; more; more = cursor != 0 {
			var st state
			cursor = pack(&st, cursor)
			if err := write(st); err != nil {
				return err
			}
		}
	}
	return nil
}

// DiskFailure returns why this node cannot write its journal or its term, or nil.
func (s *Service) DiskFailure() error { return cmp.Or(s.Journal.Err(), s.term.failure()) }

// briefly waits for the disk for at most diskPatience.
func briefly(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, diskPatience)
	defer cancel()
	return wait(ctx)
}

// split returns a valid batch in parts that fit into the journal.
func split(batch []byte, repack func([]byte) [][]byte) [][]byte {
	switch {
	case len(batch) == 0:
		return nil
	case len(batch) <= durable.MaxBatch:
		return [][]byte{batch}
	}
	return repack(batch)
}

func splitBuckets(batch []byte) (parts [][]byte) {
	var from crdt.Unpacker
	var to crdt.Packer
	_ = from.Open(batch) // it has been merged, so it is valid
	to.Reset(from.Edition)
	for e, _ := from.Next(); e != nil; e, _ = from.Next() {
		for !to.Add(&crdt.Definition{Name: e.Limit, Policy: e.Policy}, string(e.Key), &e.Bucket, e.Bucket.Mark, durable.MaxBatch) {
			parts = append(parts, to.Take(nil))
		}
	}
	return append(parts, to.Take(nil))
}

func splitReservations(batch []byte) (parts [][]byte) {
	var plain, keys reservations.Packer
	_ = reservations.Each(batch, func(r *reservations.Reservation) { // it has been merged, so it is valid
		to := &plain
		if r.Tagged() {
			to = &keys
		}
		for !to.Add(r, durable.MaxBatch) {
			parts = append(parts, to.Take(nil))
		}
	})
	return slices.DeleteFunc(append(parts, plain.Take(nil), keys.Take(nil)), func(b []byte) bool { return len(b) == 0 })
}
