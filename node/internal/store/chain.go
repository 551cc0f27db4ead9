package store

import "github.com/openclaw/edge/crdt"

// ReadChain reads a key's quotas at one instant. It sets their levels, and gives the limits the customer's numbers.
func (s *Store) ReadChain(limits []*Limit, levels []crdt.Milli, key string) {
	hash := s.hash(key)
	sh := s.shard(hash)
	sh.mu.Lock()
	s.readChain(sh, hash, limits, levels, key)
	sh.mu.Unlock()
}

// TryTakeChain is ReadChain that also takes from the first quota with tokens, and returns its position. It takes nothing unless that quota
// has a bucket that covers the amount, and no quota up to it is strict.
func (s *Store) TryTakeChain(limits []*Limit, levels []crdt.Milli, key string, want crdt.Milli) (payer int, ok bool) {
	hash := s.hash(key)
	sh := s.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	rows := s.readChain(sh, hash, limits, levels, key)
	for i, l := range limits {
		if !l.Strict && !l.Unlimited && levels[i]+l.Withheld < crdt.Token {
			continue
		}
		if l.Strict || levels[i] < want || rows[i].entry == nil {
			break
		}
		left, outcome, changed := s.take(rows[i], l, l.Reading(), want)
		if outcome != Allowed {
			break
		}
		rows[i].touch(changed)
		sh.counting(l.Index).allowed++
		levels[i] = left
		return i, true
	}
	return 0, false
}

// readChain returns the buckets that are in use. Caller holds the shard's lock.
func (s *Store) readChain(sh *shard, hash uint64, limits []*Limit, levels []crdt.Milli, key string) (rows [crdt.MaxChain]row) {
	for i, l := range limits {
		if b := sh.find(hash, l.Series, key); b.entry != nil && !l.Stale(&b.Bucket) {
			l = s.resolve(b, l)
			rows[i], levels[i] = b, b.LevelAt(&l.Definition, l.Reading())
		} else {
			l = l.For(key)
			levels[i] = l.Capacity - l.Withheld
		}
		limits[i] = l
	}
	return rows
}
