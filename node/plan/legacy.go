package plan

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/items"
)

// Since is the gossip.Version from which on nodes know who has which plan.
const Since = 2

// Values is the plans and blocks of Records as a collection (node/replica) in the format of nodes before RecordsSince. Loading it is the
// migration from that format. It is still stored, so that a node that is rolled back finds them.
type Values struct {
	*items.Table[customer]
	c      *Customers
	packer crdt.CustomerPacker
}

// Values makes the collection.
func (c *Customers) Values() *Values { return &Values{Table: &c.table, c: c} }

// Pack appends a batch with the leading customers.
func (v *Values) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	covered := v.Lead(ids, func(e *customer) bool { return e.At == 0 || v.packer.Add(e.legacy(), max) })
	return v.packer.Take(dst), covered
}

// Join takes in a peer's batch.
func (v *Values) Join(batch []byte, learnt func(id uint32)) error { return v.join(batch, learnt) }

// Load takes in a batch that Save made. Peers are told what was new.
func (v *Values) Load(batch []byte, _ time.Time, _ crdt.Readings) error {
	return v.join(batch, v.Touch)
}

// join calls learnt under the lock.
func (v *Values) join(batch []byte, learnt func(id uint32)) error {
	return crdt.EachCustomer(batch, func(in crdt.Customer) {
		a := ledger.FromLegacy(in)
		v.Lock()
		defer v.Unlock()
		if place := v.c.mergeAccount(&a); place != 0 {
			v.c.touch(itemOf(accountItem, place)) // a newer node may hear of it from here alone
			learnt(place)
		}
	})
}

// Sums hashes what has rested on this node.
func (v *Values) Sums(_ crdt.Readings, each func(id uint32, name, state uint64)) {
	now := v.c.Local()
	v.Walk(func(place uint32, e *customer) {
		if e.At != 0 && now-e.changed >= int64(v.c.Quiet) {
			name := xxhash.Sum64String(e.Name)
			each(place, name, crdt.Mix(name, crdt.Mix(uint64(e.At), crdt.HashKey(e.Plan, e.legacy().Blocked))))
		}
	})
}

// Changed is the set of segments that have changed since the last time.
func (v *Values) Changed() uint64 { return v.c.changed.Swap(0) }

// Save packs all customers of some segments.
func (v *Values) Save(ctx context.Context, which []int, max int, emit func(segment int, batch []byte) error) error {
	for _, segment := range which {
		var p crdt.CustomerPacker
		var batches [][]byte
		v.Walk(func(_ uint32, e *customer) {
			if e.At != 0 && int(e.segment) == segment && !p.Add(e.legacy(), max) {
				batches = append(batches, p.Take(nil))
				p.Add(e.legacy(), max)
			}
		})
		if err := emitAll(ctx, segment, append(batches, p.Take(nil)), emit); err != nil {
			return err
		}
	}
	return nil
}
