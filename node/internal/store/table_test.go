package store

import (
	"fmt"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// The table must behave like a map under random inserts, removals and lookups.
func TestTableIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tab := New(Config{Registry: new(limit.Registry)})
		model := map[string]crdt.Milli{}
		for range rapid.IntRange(1, 300).Draw(t, "steps") {
			key := fmt.Sprint(rapid.IntRange(0, 80).Draw(t, "key"))
			h := tab.hash(key) >> shardBits // puts all keys into one shard, so that their probe sequences collide
			h &= 0xffff0000000000ff
			s := tab.shard(h)
			e := s.find(h, 3, key)
			want, ok := model[key]
			if (e.entry != nil) != ok || ok && e.Filled != want {
				t.Fatalf("key %s: found %v, want %v", key, e, ok)
			}
			if ok && rapid.Bool().Draw(t, "remove") {
				s.remove(h, e.pos)
				delete(model, key)
			} else if !ok {
				v := crdt.Milli(rapid.Int32().Draw(t, "value"))
				s.insert(h, new(limit.Counts), newEntry(key, 3, 0, crdt.Bucket{})).Filled = v
				model[key] = v
			}
		}
		live := 0
		tab.walk(false, func(e row) {
			live++
			if model[e.key()] != e.Filled {
				t.Fatalf("key %s holds %v", e.key(), e.Filled)
			}
		})
		if live != len(model) {
			t.Fatalf("%d live entries, want %d", live, len(model))
		}
	})
}

// A take of a known key needs one cache line of its shard.
func TestAShardKeepsToItsCacheLines(t *testing.T) {
	var s shard
	if unsafe.Offsetof(s.dirty) != 64 || unsafe.Offsetof(s.refused) != 3*64 || unsafe.Sizeof(s) != 4*64 {
		t.Errorf("the second line begins at %d, the last one at %d, and the shard has %d bytes", unsafe.Offsetof(s.dirty), unsafe.Offsetof(s.refused), unsafe.Sizeof(s))
	}
}
