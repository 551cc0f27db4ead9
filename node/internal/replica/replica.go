// Package replica brings what a node holds to its peers and its stores, and back. It does not know what that is: buckets,
// ratings and reservations are collections, each in a package of its own.
//
//	replica.go   collections, as gossip sees them
//	kind.go      their ids, and which peers get them
//	payload.go   how items of several collections travel together
//	segments.go  collections, as the stores see them
package replica

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// Collection is one kind of what a node replicates. Its items have numbers below 1<<Kind.Bits, which they keep for life. Gossip is
// one goroutine, and the stores are another.
type Collection interface {
	// Drain appends the items that were changed here since the last time. It is called twice a round: before
	// the other collections, and after them as the last.
	Drain(ids []uint32, last bool) []uint32
	// Scan appends up to max of all items, from one on. It returns where to go on; 0: there are no more.
	Scan(from uint32, ids []uint32, max int) ([]uint32, uint32)
	// Pack appends a batch with the leading items, and tells how many. It has at most max bytes, but at least one
	// item. Items that are gone take no room.
	Pack(dst []byte, ids []uint32, max int) ([]byte, int)
	// Join takes in a peer's batch. It calls learnt for each item that it changed. An error refuses the batch for
	// good, unless it wraps gossip.ErrNotYet.
	Join(batch []byte, learnt func(id uint32)) error
	// Sums hashes each item's name and state. The state is 0 if other nodes need not have the same, as the item has changed recently or
	// is about to expire.
	Sums(at crdt.Readings, each func(id uint32, name, state uint64))

	// Changed is the set of segments that have changed since the last time.
	Changed() uint64
	// Save packs all items of some segments into batches of at most max bytes.
	Save(ctx context.Context, segments []int, max int, emit func(segment int, batch []byte) error) error
	// Load takes in a batch that Save made, and tells the peers what it learnt by it. The writer saved it at a time by
	// its wall clock, and knew this refill clock.
	Load(batch []byte, at time.Time, clock crdt.Readings) error
}

// Together is held while changes are collected, packed and numbered: a bucket and its reservations change as one.
type Together interface {
	sync.Locker
	Hold(on bool) // while a snapshot is packed: no bucket bears less for its reservations
}

// Config is what a replica is made of.
type Config struct {
	Kinds    []Kind // in the order of rounds and snapshots
	Together Together
	// Unpacking is read-locked while a payload is joined, so that a snapshot can wait for its buckets and records to agree. It may be nil.
	Unpacking *sync.RWMutex
	Refill    *refill.Clock
	View      func() *gossip.View
}

// Replica is all collections of a node, as gossip sees them (gossip.State). All of it runs on gossip's goroutine.
type Replica struct {
	Config
	run   []uint32 // of Pack
	batch []byte
}

var _ gossip.State = (*Replica)(nil)

// New makes the replica for gossip. It panics if two kinds have the same ID, or their Bits do not fit.
func New(cfg Config) *Replica {
	cfg.check()
	return &Replica{Config: cfg}
}

// Drain appends what has changed here since the last time.
func (r *Replica) Drain(ids []uint32) []uint32 {
	r.Together.Lock()
	defer r.Together.Unlock()
	for _, last := range []bool{false, true} {
		for kind, c := range r.Kinds {
			from := len(ids)
			ids = r.mark(c.Drain(ids, last), from, kind)
		}
	}
	return ids
}

// mark makes ids of the items from a place on.
func (r *Replica) mark(ids []uint32, from, kind int) []uint32 {
	first := r.firstItem(kind)
	for i := range ids[from:] {
		ids[from+i] += first
	}
	return ids
}

// Scan walks all items, collection by collection. The upper half of the cursor is the collection.
func (r *Replica) Scan(cursor uint64, ids []uint32, max int) ([]uint32, uint64) {
	kind, item := int(cursor>>32), uint32(cursor)
	for from := len(ids); kind < len(r.Kinds); kind++ {
		at := len(ids)
		ids, item = r.Kinds[kind].Scan(item, ids, max-(at-from))
		if ids = r.mark(ids, at, kind); item > 0 {
			return ids, uint64(kind)<<32 | uint64(item)
		}
		if len(ids)-from >= max && kind+1 < len(r.Kinds) {
			return ids, uint64(kind+1) << 32
		}
	}
	return ids, 0
}

// Header appends what nodes tell each other of the refill clock.
func (r *Replica) Header(dst []byte, _ string) []byte {
	return r.Refill.AppendHeader(dst)
}

// Heard takes a peer's header.
func (r *Replica) Heard(node string, header []byte) error {
	return r.Refill.Hear(node, header)
}
