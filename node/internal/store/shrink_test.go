package store

import (
	"fmt"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

func TestAShardReleasesAndReusesEmptyChunks(t *testing.T) {
	const count = 40 * chunkSize
	s := &shard{index: make([]uint64, 16), segments: new([]uint8), next: 1}
	insert := func(key string) row {
		return s.insert(xxhash.Sum64String(key), new(limit.Counts), newEntry(key, 1, 0, crdt.Bucket{}))
	}
	find := func(key string) row { return s.find(xxhash.Sum64String(key), 1, key) }
	for i := range count {
		insert(fmt.Sprint(i))
	}
	stays, unsent := "1000", find("2000")
	unsent.touch(dirtyBucket)
	for i := range count {
		if key := fmt.Sprint(i * 7 % count); key != stays {
			s.remove(xxhash.Sum64String(key), find(key).pos)
		}
	}
	s.shrink()
	if s.spare() > chunkSize || len(s.index) > chunkSize || find(stays).entry == nil || s.at(unsent.pos).dirty == clean {
		t.Fatalf("%d spare entries and %d words of index are left, or an entry was lost", s.spare(), len(s.index))
	}
	for i := range count / 2 {
		insert(fmt.Sprint("new", i))
		if s.spare() > chunkSize {
			t.Fatalf("%d new buckets leave %d spare entries", i, s.spare())
		}
	}
	for i := range count / 2 {
		if find(fmt.Sprint("new", i)).entry == nil || !isUnused(&releasedChunk) {
			t.Fatalf("bucket %d is missing, or in the shared chunk", i)
		}
	}
}
