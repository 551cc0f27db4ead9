package plan

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/internal/ledger"
)

// Segments is how many parts customers have in the stores, by a hash of their names.
const (
	Segments    = 1 << segmentBits
	segmentBits = 4
)

func segment(name string) uint8 { return uint8(xxhash.Sum64String(name) >> (64 - segmentBits)) }

// RecordsSince is the gossip.Version from which on nodes know Records.
const RecordsSince = 3

// An item of Records is a kind of record and a place. Erasures come first, so that a node that syncs never holds what they discard.
const (
	erasureItem = iota
	accountItem
	grantItem
	itemKinds

	placeBits = 24
	ItemBits  = placeBits + 2 // see replica.Kind.Bits
)

func itemOf(kind, place uint32) uint32 { return kind<<placeBits | place }

// Records is all accounts, grants and erasures as a collection (node/replica).
type Records struct {
	c      *Customers
	packer ledger.Packer
}

// Records makes the collection.
func (c *Customers) Records() *Records { return &Records{c: c} }

// touch notes that peers are to hear of an item. Caller holds the lock.
func (c *Customers) touch(item uint32) {
	c.dirty[item>>placeBits].Add(item & (1<<placeBits - 1))
}

// touchAccount is touch for older peers, too.
func (c *Customers) touchAccount(place uint32) {
	c.touch(itemOf(accountItem, place))
	c.table.Touch(place)
}

// entry is a record with what the table knows about it. Record is nil where a place is free.
type entry struct {
	ledger.Record
	segment uint8
	changed int64
	grant   *grant // if Record is one
}

// pack adds an entry to a batch, as ledger.Packer.Add does. Caller holds the lock.
func (c *Customers) pack(p *ledger.Packer, e entry, max int) bool {
	var room [4]ledger.Record
	if a, ok := e.Record.(*ledger.Account); ok && c.HasErased() { // the receiver must discard an erased account first, or its name would stay
		return p.AddAll(append(c.appendErasures(room[:0], identities(a.Name)[0]), a), max)
	}
	if e.grant == nil {
		return p.Add(e.Record, max)
	}
	return p.AddAll(c.appendGrant(room[:0], e.grant), max)
}

// entry returns an item, which is valid while the caller holds the lock. room is for an account.
func (c *Customers) entry(item uint32, room *ledger.Account) entry {
	switch place := item & (1<<placeBits - 1); item >> placeBits {
	case erasureItem:
		if e := c.erasures.at(place); e != nil {
			return entry{&e.Erasure, e.segment(), e.changed, nil}
		}
	case accountItem:
		if place > 0 && int(place) < len(c.table.All) && c.table.All[place].Name != "" {
			e := c.table.All[place]
			*room = e.account()
			return entry{room, e.segment, e.changed, nil}
		}
	case grantItem:
		if g := c.grants.at(place); g != nil {
			return entry{&g.Grant, g.segment, g.changed, g}
		}
	}
	return entry{}
}

// each visits the records from an item on, under the lock. It returns the item for which visit returned false, or 0.
func (c *Customers) each(from uint32, visit func(item uint32, e entry) bool) uint32 {
	ends := [itemKinds]func() int{erasureItem: c.erasures.len, accountItem: func() int { return len(c.table.All) }, grantItem: c.grants.len}
	var room ledger.Account
	for kind, first := from>>placeBits, from&(1<<placeBits-1); kind < itemKinds; kind, first = kind+1, 0 {
		stopped := c.walk(first, ends[kind], false, func(place uint32) bool {
			e := c.entry(itemOf(kind, place), &room)
			return e.Record == nil || visit(itemOf(kind, place), e)
		})
		if stopped != 0 {
			return itemOf(kind, stopped)
		}
	}
	return 0
}

// Drain appends the items that were changed here since the last time.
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

// Scan appends up to max items from one on, and returns where to go on; 0: there are no more.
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

// Pack appends a batch with the leading items.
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

// Join takes in a peer's batch.
func (r *Records) Join(batch []byte, learnt func(item uint32)) error {
	return r.join(batch, learnt)
}

// Load takes in a batch that Save made. Peers are told what was new.
func (r *Records) Load(batch []byte, _ time.Time, _ crdt.Readings) error {
	return r.join(batch, r.c.touch)
}

// join calls learnt under the lock.
func (r *Records) join(batch []byte, learnt func(item uint32)) error {
	return ledger.Each(batch, func(record ledger.Record) { r.c.merge(record, learnt) })
}

func (c *Customers) merge(record ledger.Record, learnt func(item uint32)) {
	c.table.Lock()
	defer c.table.Unlock()
	item, changed := uint32(0), false
	switch in := record.(type) {
	case *ledger.Account:
		if place := c.mergeAccount(in); place != 0 {
			c.table.Touch(place) // an older node may hear of it from here alone
			item, changed = itemOf(accountItem, place), true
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

// mergeAccount returns the account's place if it has changed, and otherwise 0. Caller holds the lock.
func (c *Customers) mergeAccount(in *ledger.Account) (place uint32) {
	whos := identities(in.Name)
	if e := c.at(whos[0]); in.IsHash || e != nil && e.isHash && e.Name == in.Name { // the legacy format lacks IsHash
		whos[1] = whos[0]
	}
	erasedAt := c.erasedAt(whos[:]...)
	stored := segment(in.Name)
	if renamed := erasedAt > 0 && c.dropArrivingSecret(in); in.Drop(func(at crdt.Stamp, _ bool) bool { return at <= erasedAt }) || renamed {
		c.changed.Or(1 << stored) // a store may have it: replace that copy
		c.recorded.Or(1 << stored)
	}
	var a ledger.Account
	wasSet, isSet := false, c.isSetNow(*in)
	if place = c.placeToMerge(whos[0], in.Name); place != 0 {
		a, wasSet = c.table.All[place].account(), c.table.All[place].isSet()
	}
	switch {
	case in.Changed() == 0:
		return 0
	case isSet && !wasSet && c.live >= c.most+c.most/4:
		c.Dropped.Record(dropped.CustomerNoMemory, "most", c.most)
		return 0
	case place == 0 && !isSet && c.refusesTombstone():
		return 0
	}
	for _, r := range []struct {
		name      string
		won, lost ledger.Register
	}{{"plan", in.Plan, a.Plan}, {"blocked", in.Block, a.Block}} {
		if r.won.Overrules(r.lost) && !c.hasEnded(r.lost.Terms) {
			shown := *in
			c.dropSecret(&shown)
			c.Logger.Warn("plans: concurrent changes to the same customer; keeping the later one", "customer", shown.Name, r.name, r.won.Value, "lost_"+r.name, r.lost.Value)
		}
	}
	changed := a.Merge(in)
	if changed {
		place = c.put(place, &a)
	}
	if renamed := erasedAt > 0 && c.dropStoredSecret(place); !changed && !renamed {
		return 0
	}
	return place
}

// Sums hashes what has rested on this node.
func (r *Records) Sums(_ crdt.Readings, each func(item uint32, name, state uint64)) {
	now, soon := r.c.Local(), r.c.Now().Add(time.Hour) // what expires soon is left out, as some nodes have forgotten it
	expired := crdt.StampAt(soon.Add(-ledger.TombstoneTTL))
	var p ledger.Packer
	var encoded []byte
	r.c.each(0, func(item uint32, e entry) bool {
		if now-e.changed < int64(r.c.Quiet) {
			return true
		}
		var name uint64
		var stays bool
		switch record := e.Record.(type) {
		case *ledger.Account:
			record.DropTombstones(expired) // it is a copy

			// Older releases drop these fields.
			record.Literal, record.IsHash = false, false
			name, stays = xxhash.Sum64String(record.Name), record.Changed() > 0
		case *ledger.Grant:
			name, stays = crdt.HashKey(record.ID, record.Key), record.Until > soon.Unix()
		case *ledger.Erasure:
			name, stays = xxhash.Sum64(record.Who[:]), record.At > expired
		}
		if !stays {
			return true
		}
		p.Add(e.Record, 0)
		encoded = p.Take(encoded[:0])
		each(item, name, xxhash.Sum64(encoded))
		return true
	})
}

// Changed is the set of segments that have changed since the last time.
func (r *Records) Changed() uint64 { return r.c.recorded.Swap(0) }

// Save packs all records of some segments.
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
