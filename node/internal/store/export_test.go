package store

import (
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// The tests of package store_test reach the store through a limiter.

const (
	AheadEntries   = aheadEntries
	OrderedEntries = orderedEntries
	RecordsName    = recordsName
	TombstoneName  = tombstoneName
	PosMask        = posMask
	SetItem        = setItem
	SlotItem       = slotItem
	OpenedItem     = openedItem
)

var Owner = owner

func (c *Collection) Store() *Store { return c.store }

func (c *Collection) EachByShard(batch []byte, visit func(*crdt.Entry)) error {
	return c.eachByShard(batch, visit)
}

func (s *Store) ForgetAll() { s.walk(false, func(b row) { s.erase(b) }) }

func (s *Store) Forget(key string) { s.erase(s.lockRow(s.InForce().Find("bench"), key)).unlock() }

func (s *Store) ShardOf(key string) int { return shardNumber(s.hash(key)) }

func (s *Store) Serial() uint32 { return s.serial.Load() }

func (s *Store) SetCaughtUp(is bool) { s.caughtUp.Store(is) }

func (s *Store) BucketsBeside(key string) int { return int(s.shard(s.hash(key)).live) }

func (s *Store) SeriesCount() int { return len(s.catalog.byID) }

// LeaveRoomAside pretends that so many buckets of quotas are set aside that only the given number
// still fit.
func (s *Store) LeaveRoomAside(n int64) { s.aside[1].Store(maxAside - n) }

type Entry = entry

func (s *Store) EntryOf(key string) *Entry {
	b := s.lockRow(s.InForce().Find("bench"), key)
	b.unlock()
	return b.entry
}

func (s *Store) MayRegenerate(v *gossip.View, e *Entry) bool {
	return s.regenerates(v, new(Limit), e, false)
}

// DuringEdit calls f after an edit has begun to fill its new series, and before it takes effect. f
// may use only the shard of key.
func (s *Store) DuringEdit(key string, edit, f func()) {
	other, before := &s.shards[(shardNumber(s.hash(key))+1)%Shards], s.active.Load()
	last := &s.shards[(shardNumber(s.hash(key))+2)%Shards]
	if last.number < other.number {
		other, last = last, other
	}
	var g sync.WaitGroup
	last.mu.Lock()
	g.Go(edit)
	for s.active.Load() == before { // releasing the shard's lock briefly lets the edit's walks proceed one step at a time
		other.mu.Lock()
		last.mu.Unlock()
		time.Sleep(time.Millisecond)
		last.mu.Lock()
		other.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
	f()
	last.mu.Unlock()
	g.Wait()
}
