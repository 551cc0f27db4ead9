package store

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// SlidingWaits returns how long it takes until a key's sliding window has room for an amount, and
// until it is empty. It changes nothing, so the shard's last denial stays valid.
func (s *Store) SlidingWaits(l *Limit, key string, amount crdt.Milli) (fits, empty time.Duration) {
	hash, r := s.hash(key), l.Reading()
	sh := s.shard(hash)
	if s.draft == nil {
		sh.mu.LockToLook()
	} else {
		sh.mu.Lock() // not a read-only lock, because opening a bucket in a Draft can create one in the table
	}
	defer sh.mu.Unlock()
	b := new(crdt.NewBucket(r))
	if found := s.view(sh.find(hash, l.Series, key), l, key); found.entry != nil {
		b = &found.Bucket
	}
	return b.SlidingWaits(&l.Definition, r, amount)
}
