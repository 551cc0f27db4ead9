package store

import "github.com/openclaw/edge/crdt"

// ReadChain reads a key's quotas at one instant. It sets their levels, and gives the limits the customer's numbers.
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
