package plan

// keyed holds records that can be looked up by key or by place. A place is an index in all, which gossip uses as the record's number. The
// zero value is empty.
type keyed[K comparable, T any] struct {
	all    []*T // indexed by place; nil for a free place; place 0 is never used
	places map[K]uint32
	free   []uint32
}

func (t *keyed[K, T]) len() int { return len(t.all) }

func (t *keyed[K, T]) at(place uint32) *T {
	if int(place) >= len(t.all) {
		return nil
	}
	return t.all[place]
}

func (t *keyed[K, T]) get(key K) *T { return t.at(t.places[key]) }

func (t *keyed[K, T]) add(key K, record *T) {
	if t.places == nil {
		t.all, t.places = []*T{nil}, map[K]uint32{}
	}
	place := uint32(len(t.all))
	if n := len(t.free); n > 0 {
		place, t.free = t.free[n-1], t.free[:n-1]
	} else {
		t.all = append(t.all, nil)
	}
	t.all[place], t.places[key] = record, place
}

func (t *keyed[K, T]) remove(key K) {
	place := t.places[key]
	delete(t.places, key)
	t.all[place], t.free = nil, append(t.free, place)
}
