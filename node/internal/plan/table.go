package plan

// keyed holds records that can be looked up by key or by row. A row is an index in all, which
// gossip uses as the record's number. The zero value is empty.
type keyed[K comparable, T any] struct {
	all  []*T // indexed by row; nil for a free row; row 0 is never used
	rows map[K]uint32
	free []uint32
}

func (t *keyed[K, T]) len() int { return len(t.all) }

func (t *keyed[K, T]) at(row uint32) *T {
	if int(row) >= len(t.all) {
		return nil
	}
	return t.all[row]
}

func (t *keyed[K, T]) get(key K) *T { return t.at(t.rows[key]) }

func (t *keyed[K, T]) add(key K, record *T) {
	if t.rows == nil {
		t.all, t.rows = []*T{nil}, map[K]uint32{}
	}
	row := uint32(len(t.all))
	if n := len(t.free); n > 0 {
		row, t.free = t.free[n-1], t.free[:n-1]
	} else {
		t.all = append(t.all, nil)
	}
	t.all[row], t.rows[key] = record, row
}

func (t *keyed[K, T]) remove(key K) {
	row := t.rows[key]
	delete(t.rows, key)
	t.all[row], t.free = nil, append(t.free, row)
}
