package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// ReadChain reads a key's quotas at one instant. It sets their levels, and replaces the limits by
// those with the customer's capacity.
func (s *Store) ReadChain(limits []*Limit, levels []crdt.Milli, key string) {
	hash := s.hash(key)
	sh := s.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for i, l := range limits {
		if b := s.view(sh.find(hash, l.Series, key), l, key); b.entry != nil && !l.Stale(&b.Bucket) {
			l = s.resolve(b, l)
			levels[i] = b.LevelAt(&l.Definition, l.Reading())
		} else {
			l = l.For(key)
			levels[i] = l.Capacity - l.Withheld
		}
		limits[i] = l
	}
}

// OverflowLevel reports whether an overflow bucket would pay for a key's next take or charge, and
// if so, returns that bucket's level. To find out, it gives the key a bucket of its own if it can
// make room for one, as the take or charge would.
func (s *Store) OverflowLevel(l *Limit, key string) (level crdt.Milli, overflows bool) {
	if !isFull(l) && !s.isClosed(l) || l.DeniesNewKeys() {
		return 0, false
	}
	own := s.Open(l, key, Create)
	hasOwn := own.Bucket != nil
	own.Close()
	if hasOwn {
		return 0, false
	}
	var levels [1]crdt.Milli
	s.ReadChain([]*Limit{l}, levels[:], limit.OverflowKey(key))
	return levels[0], true
}

// ChainBalance adds up what the key of an open bucket has in the quotas of a chain. A debt in one
// quota takes nothing from the others. isFirst says that no earlier quota has a bucket for the key,
// so that a walk of the table can count each key once.
func (s *Store) ChainBalance(h *Handle, chain []*Limit) (sum limit.Balance, isFirst bool) {
	key, buckets := h.Key(), 0
	hash := s.hash(key)
	for _, l := range chain {
		b := h.row.shard.find(hash, l.Series, key) // all buckets of a key are in one shard
		if b.entry == nil || l.Stale(&b.Bucket) {
			l = l.For(key)
			sum.Level += max(0, l.Capacity-l.Withheld)
			continue
		}
		if buckets == 0 {
			isFirst = b.entry == h.row.entry
		}
		buckets++
		one := s.resolve(b, l).BalanceOf(&b.Bucket, l.Reading())
		sum.Level += max(0, one.Level)
		sum.Used += one.Used
	}
	return sum, isFirst
}
