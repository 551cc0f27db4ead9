package store

// MaxPrefetch is the most buckets for one call of Prefetch.
const MaxPrefetch = aheadEntries

// Wanted names a bucket, which need not exist.
type Wanted struct {
	Limit *Limit
	Key   string
}

// Prefetch loads the buckets of several takes into the CPU's cache; see aheadEntries. Its result
// only keeps the compiler from removing the loads.
func (s *Store) Prefetch(buckets []Wanted) (loaded uint64) {
	var in [MaxPrefetch]*shard
	var tags [MaxPrefetch]uint32
	var locked uint64
	for i, b := range buckets {
		hash := s.hash(b.Key)
		in[i], tags[i] = s.shard(hash), tag(hash, b.Limit.Series)
		locked |= 1 << shardNumber(hash)
	}
	s.lock(locked)
	defer s.unlock(locked)
	for i, sh := range in[:len(buckets)] {
		loaded += sh.index[int(tags[i])&(len(sh.index)-1)]
	}
	found := make([]*entry, 0, MaxPrefetch)
	for i, sh := range in[:len(buckets)] {
		if pos := sh.firstWithTag(tags[i]); pos != 0 {
			found = append(found, sh.at(pos))
		}
	}
	for _, e := range found {
		loaded += uint64(e.series) + uint64(e.customer.Asked)
	}
	for _, e := range found {
		if e.key() != "" {
			loaded += uint64(e.key()[0])
		}
	}
	return loaded
}
