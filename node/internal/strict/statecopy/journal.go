package statecopy

import (
	"context"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
)

// journal writes batches to the journal without waiting for a sync. The batches must already be
// merged into this node's memory.
func (c *Copier) journal(ctx context.Context, batches ...durable.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return c.Journal.Record(batches)(ctx)
}

// journalAll journals all strict state in memory.
func (c *Copier) journalAll(ctx context.Context) error {
	buckets := func(cursor uint32) ([]durable.Batch, uint32) {
		page, next := c.Limiter.PackStrict(0, 1, cursor, durable.MaxBatch)
		return state{buckets: page}.batches(), next
	}
	records := func(cursor uint32) ([]durable.Batch, uint32) {
		page, next := c.Reservations.PackStrict(cursor, durable.MaxBatch)
		return state{reservations: page}.batches(), next
	}
	topUps := func(cursor uint32) ([]durable.Batch, uint32) {
		page := c.packTopUps(cursor)
		return page.batches(), page.cursor
	}
	for _, pack := range []func(uint32) ([]durable.Batch, uint32){topUps, buckets, records} {
		for cursor, more := uint32(0), true; more; more = cursor != 0 {
			var batches []durable.Batch
			batches, cursor = pack(cursor)
			if err := c.journal(ctx, batches...); err != nil {
				return err
			}
		}
	}
	return nil
}

// batches converts st, which must be valid, to batches for the journal.
func (st state) batches() []durable.Batch {
	var batches []durable.Batch
	for _, b := range split(st.buckets, splitBuckets) {
		batches = append(batches, durable.Batch{Kind: account.BucketsKind, Data: b})
	}
	records := split(st.reservations, splitReservations)
	if reservations.HasKeys(st.reservations) { // separate the idempotency keys, so that a rolled-back node can still read the reservations
		records = splitReservations(st.reservations)
	}
	for _, b := range records {
		kind := uint8(account.ReservationsKind)
		if reservations.HasKeys(b) {
			kind = account.KeysKind
		}
		batches = append(batches, durable.Batch{Kind: kind, Data: b})
	}
	return batches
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
