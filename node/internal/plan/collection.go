package plan

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Segments is the number of segments into which customers are divided in the stores, by a hash of
// their names.
const (
	Segments    = 1 << segmentBits
	segmentBits = 4
)

func segment(name string) uint8 { return uint8(xxhash.Sum64String(name) >> (64 - segmentBits)) }

// The ID of an item in Records combines the kind of the record with its row in the table of that
// kind. Erasures have the lowest IDs, so that a syncing node receives them before the records that
// they discard.
const (
	erasureItem = iota
	accountItem
	grantItem
	itemKinds

	rowBits  = 24
	ItemBits = rowBits + 2 // see replica.Kind.Bits
)

func itemOf(kind, row uint32) uint32 { return kind<<rowBits | row }

// Records exposes all accounts, grants and erasures as a replica.Collection.
type Records struct {
	c      *Customers
	packer ledger.Packer
}

// Records returns the collection of all records in c.
func (c *Customers) Records() *Records { return &Records{c: c} }

// touch marks an item as changed, so that it is sent to peers. Caller holds the lock.
func (c *Customers) touch(item uint32) {
	c.dirty[item>>rowBits].Add(item & (1<<rowBits - 1))
}

// entry is a record together with its metadata from the table. Record is nil if the item ID is not
// in use.
type entry struct {
	ledger.Record
	segment uint8
	changed int64
	grant   *grant // set only if Record is a grant
}

// pack adds an entry to a batch, as ledger.Packer.Add does. Caller holds the lock.
func (c *Customers) pack(p *ledger.Packer, e entry, max int) bool {
	var room [4]ledger.Record
	// Send the erasure's tombstone first, so that the receiver discards its erased account before
	// the merge. Otherwise that account's name, which may contain a secret, would survive.
	if a, ok := e.Record.(*ledger.Account); ok && c.HasErased() {
		return p.AddAll(append(c.appendErasures(room[:0], identities(a.Name)[0]), a), max)
	}
	if e.grant == nil {
		return p.Add(e.Record, max)
	}
	return p.AddAll(c.appendGrant(room[:0], e.grant), max)
}

// AccountBatch encodes the accounts and erasures of the first customers in whos as a batch of
// Records, and returns how many it covers: as many as fit into max bytes, but at least one. The
// batch is nil if they have no records.
func (c *Customers) AccountBatch(whos []ledger.Who, max int) (batch []byte, covered int) {
	c.table.RLock()
	defer c.table.RUnlock()
	var p ledger.Packer
	for _, who := range whos {
		records := c.appendErasures(nil, who)
		if e := c.at(who); e != nil {
			records = append(records, new(e.account()))
		}
		if len(records) > 0 && !p.AddAll(records, max) {
			break
		}
		covered++
	}
	return p.Take(nil), covered
}

// entry returns the record for an item ID. The result is valid while the caller holds the lock. If
// the record is an account, it is stored in *room, which avoids an allocation.
func (c *Customers) entry(item uint32, room *ledger.Account) entry {
	row := item & (1<<rowBits - 1)
	switch item >> rowBits {
	case erasureItem:
		if e := c.erasures.at(row); e != nil {
			return entry{&e.Erasure, e.segment(), e.changed, nil}
		}
	case accountItem:
		if row > 0 && int(row) < len(c.table.All) && c.table.All[row].Name != "" {
			e := c.table.All[row]
			*room = e.account()
			return entry{room, e.segment, e.changed, nil}
		}
	case grantItem:
		if g := c.grants.at(row); g != nil {
			return entry{&g.Grant, g.segment, g.changed, g}
		}
	}
	return entry{}
}

// each calls visit, under the lock, for each record, starting at the given item ID. It returns the
// item for which visit returned false, or 0 if it visited all of them.
func (c *Customers) each(from uint32, visit func(item uint32, e entry) bool) uint32 {
	ends := [itemKinds]func() int{erasureItem: c.erasures.len, accountItem: func() int { return len(c.table.All) }, grantItem: c.grants.len}
	var room ledger.Account
	for kind, first := from>>rowBits, from&(1<<rowBits-1); kind < itemKinds; kind, first = kind+1, 0 {
		stopped := c.walk(first, ends[kind], false, func(row uint32) bool {
			e := c.entry(itemOf(kind, row), &room)
			return e.Record == nil || visit(itemOf(kind, row), e)
		})
		if stopped != 0 {
			return itemOf(kind, stopped)
		}
	}
	return 0
}

// Drain appends the IDs of the items that were changed on this node since the previous call.
func (r *Records) Drain(items []uint32, last bool) []uint32 {
	if last {
		return items
	}
	r.c.table.Lock()
	defer r.c.table.Unlock()
	for kind := range uint32(itemKinds) {
		items = r.c.dirty[kind].Drain(items, itemOf(kind, 0))
	}
	return items
}

// Scan appends up to max item IDs, starting at from. It also returns the ID at which to continue,
// or 0 if there are no more items.
func (r *Records) Scan(from uint32, items []uint32, max int) ([]uint32, uint32) {
	next := r.c.each(from, func(item uint32, _ entry) bool {
		max--
		if max >= 0 {
			items = append(items, item)
		}
		return max >= 0
	})
	return items, next
}

// Pack appends a batch of at most max bytes to dst, with as many of the first items as fit, but at
// least one. It returns the number of items that it covered.
func (r *Records) Pack(dst []byte, items []uint32, max int) (_ []byte, covered int) {
	r.c.table.RLock()
	defer r.c.table.RUnlock()
	var room ledger.Account
	for _, item := range items {
		if e := r.c.entry(item, &room); e.Record != nil && !r.c.pack(&r.packer, e, max) {
			break
		}
		covered++
	}
	return r.packer.Take(dst), covered
}

// Join merges a batch from a peer, and calls learnt for each item that changed.
func (r *Records) Join(batch []byte, learnt func(item uint32)) error {
	return r.join(batch, learnt)
}

// Load merges a batch that Save produced, and marks the changed items to be sent to peers.
func (r *Records) Load(batch []byte, _ time.Time, _ crdt.Readings) error {
	return r.join(batch, r.c.touch)
}

// join merges a batch. It calls learnt for each changed item while holding the lock.
func (r *Records) join(batch []byte, learnt func(item uint32)) error {
	return ledger.Each(batch, func(record ledger.Record) { r.c.merge(record, learnt) })
}

func (c *Customers) merge(record ledger.Record, learnt func(item uint32)) {
	c.table.Lock()
	defer c.table.Unlock()
	item, changed := uint32(0), false
	switch in := record.(type) {
	case *ledger.Account:
		if row := c.mergeAccount(in); row != 0 {
			item, changed = itemOf(accountItem, row), true
		}
	case *ledger.Grant:
		item, changed = c.mergeGrant(in)
	case *ledger.Erasure:
		item, changed = c.mergeErasure(in)
	}
	if changed {
		learnt(item)
	}
}

// mergeAccount merges a copy of an account into the table. It returns the account's index in the
// table if the account changed, and otherwise 0. Caller holds the lock.
func (c *Customers) mergeAccount(in *ledger.Account) (row uint32) {
	whos := identities(in.Name)
	if e := c.at(whos[0]); in.IsHash || e != nil && e.isHash && e.Name == in.Name { // the legacy format lacks IsHash
		whos[1] = whos[0]
	}
	erasedAt := c.erasedAt(whos[:]...)
	stored := segment(in.Name)
	if renamed := erasedAt > 0 && c.dropArrivingSecret(in); in.Drop(func(at crdt.Stamp, _ bool) bool { return at <= erasedAt }) || renamed {
		c.recorded.Or(1 << stored) // a store may still hold the erased data, so save the segment again
	}
	var a ledger.Account
	wasSet, isSet := false, c.isSetNow(*in)
	if row = c.rowToMerge(whos[0], in.Name); row != 0 {
		a, wasSet = c.table.All[row].account(), c.table.All[row].isSet()
	}
	switch {
	case in.Changed() == 0:
		return 0
	case isSet && !wasSet && c.live >= c.most+c.most/4:
		c.Dropped.Record(dropped.CustomerNoMemory, "most", c.most)
		return 0
	case row == 0 && !isSet && c.refusesTombstone():
		return 0
	}
	for _, r := range []struct {
		name      string
		won, lost ledger.Register
	}{{"plan", in.Plan, a.Plan}, {"blocked", in.Block, a.Block}} {
		if r.won.Overrules(r.lost) && !c.hasEnded(r.lost.Terms) {
			shown := *in
			c.dropSecret(&shown)
			c.Logger.Warn("plans: concurrent changes to the same customer; keeping the later one",
				"customer", shown.Name, r.name, r.won.Value, "lost_"+r.name, r.lost.Value)
		}
	}
	changed := a.Merge(in)
	if changed {
		row = c.put(row, &a)
	}
	if renamed := erasedAt > 0 && c.dropStoredSecret(row); !changed && !renamed {
		return 0
	}
	return row
}

// Sums passes hashes of the name and the state of every record to the callback, so that nodes can
// compare their records. The state is 0 for records that have changed within Config.Quiet, because
// gossip may still be delivering those.
func (r *Records) Sums(_ crdt.Readings, each func(item uint32, name, state uint64)) {
	now, soon := r.c.Local(), r.c.Now().Add(time.Hour) // skip records that expire soon, which some nodes may have dropped
	expired := r.c.expiredBy(soon)
	var p ledger.Packer
	var encoded []byte
	r.c.each(0, func(item uint32, e entry) bool {
		var name uint64
		var stays bool
		switch record := e.Record.(type) {
		case *ledger.Account:
			record.DropTombstones(expired) // record is a copy, so this does not change the table

			// Leave these fields out of the hash, as every node must: copies of an account
			// may differ in them.
			record.Literal, record.IsHash = false, false
			name, stays = xxhash.Sum64String(record.Name), record.Changed() > 0
		case *ledger.Grant:
			name, stays = crdt.HashKey(record.ID, record.Key), record.Until > soon.Unix()
		case *ledger.Erasure:
			name, stays = xxhash.Sum64(record.Who[:]), record.At > expired
		}
		if !stays || now-e.changed < int64(r.c.Quiet) {
			each(item, name, 0)
			return true
		}
		p.Add(e.Record, 0)
		encoded = p.Take(encoded[:0])
		each(item, name, xxhash.Sum64(encoded))
		return true
	})
}

// Changed returns the segments that have changed since the previous call, as a bit set.
func (r *Records) Changed() uint64 { return r.c.recorded.Swap(0) }

// Save packs all records of the given segments into batches of at most max bytes, and passes each
// batch to emit.
func (r *Records) Save(ctx context.Context, which []int, max int, emit func(segment int, batch []byte) error) error {
	var wanted [Segments]bool
	var packers [Segments]ledger.Packer
	var batches [Segments][][]byte
	for _, segment := range which {
		wanted[segment] = true
	}
	r.c.each(0, func(_ uint32, e entry) bool {
		if p := &packers[e.segment]; wanted[e.segment] && !r.c.pack(p, e, max) {
			batches[e.segment] = append(batches[e.segment], p.Take(nil))
			r.c.pack(p, e, max)
		}
		return true
	})
	for _, segment := range which {
		if err := emitAll(ctx, segment, append(batches[segment], packers[segment].Take(nil)), emit); err != nil {
			return err
		}
	}
	return nil
}

func emitAll(ctx context.Context, segment int, batches [][]byte, emit func(segment int, batch []byte) error) error {
	for _, batch := range batches {
		if err := ctx.Err(); err != nil {
			return err
		}
		if len(batch) > 0 {
			if err := emit(segment, batch); err != nil {
				return err
			}
		}
	}
	return nil
}
