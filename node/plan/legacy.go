package plan

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/account/ledger"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/items"
)

// Since is the first gossip.Version that replicates customers' plans.
const Since = peerapi.PlansSince

// Values exposes the plans and blocks of Records as a replica.Collection in the legacy format,
// which nodes with a gossip version below RecordsSince use. Loading it migrates data from that
// format. It is still saved, so that a node that is rolled back finds the plans and blocks.
type Values struct {
	*items.Table[customer]
	c      *Customers
	packer crdt.CustomerPacker
}

// Values returns the collection of the plans and blocks in c, in the legacy format.
func (c *Customers) Values() *Values { return &Values{Table: &c.table, c: c} }

// Pack appends a batch of at most max bytes to dst, with as many of the first customers in ids as
// fit, but at least one. It returns the number of IDs that it covered.
func (v *Values) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	covered := v.Lead(ids, func(e *customer) bool { return e.At == 0 || v.packer.Add(e.legacy(), max) })
	return v.packer.Take(dst), covered
}

// Join merges a batch from a peer, and calls learnt for each customer that changed.
func (v *Values) Join(batch []byte, learnt func(id uint32)) error { return v.join(batch, learnt) }

// Load merges a batch that Save produced, and marks the changed customers to be sent to peers.
func (v *Values) Load(batch []byte, _ time.Time, _ crdt.Readings) error {
	return v.join(batch, v.Touch)
}

// join merges a batch. It calls learnt for each changed customer while holding the lock.
func (v *Values) join(batch []byte, learnt func(id uint32)) error {
	return crdt.EachCustomer(batch, func(in crdt.Customer) {
		a := ledger.FromLegacy(in)
		v.Lock()
		defer v.Unlock()
		if row := v.c.mergeAccount(&a); row != 0 {
			v.c.touch(itemOf(accountItem, row)) // this node may be a newer node's only source for the change
			learnt(row)
		}
	})
}

// Sums passes hashes of the name and the state of every customer to the callback, so that nodes can
// compare their customers. The state is 0 for customers that have changed within Config.Quiet,
// because gossip may still be delivering those.
func (v *Values) Sums(_ crdt.Readings, each func(id uint32, name, state uint64)) {
	now := v.c.Local()
	v.Walk(func(row uint32, e *customer) {
		name := xxhash.Sum64String(e.Name)
		var state uint64
		if e.At != 0 && now-e.changed >= int64(v.c.Quiet) {
			state = crdt.Mix(name, crdt.Mix(uint64(e.At), crdt.HashKey(e.Plan, e.legacy().Blocked)))
		}
		each(row, name, state)
	})
}

// Changed returns the segments that have changed since the previous call, as a bit set.
func (v *Values) Changed() uint64 { return v.c.changed.Swap(0) }

// Save packs all customers of the given segments into batches of at most max bytes, and passes each
// batch to emit.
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
