package store

// Select is like Keys for several limits, which are indexed by their series. It opens only their
// buckets, and visit must not change them.
func (s *Store) Select(limits map[uint32]*Limit, from uint32, visit func(*Handle) bool) (next uint32) {
	var h Handle
	return s.scan(from, Shards, func(b row) bool {
		l := limits[b.series]
		if l == nil || b.is(setAside) || l.Stale(&b.Bucket) {
			return true
		}
		h = s.handle(b, l)
		defer h.markChange()
		return visit(&h)
	})
}
