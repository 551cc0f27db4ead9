package limiter

import (
	"bytes"
	"testing"

	"github.com/openclaw/edge/crdt"
)

// keyedNode returns a node whose limit has the given key setting, such as header=Authorization,hash.
func keyedNode(t testing.TB, key string) *Limiter {
	n := quietNode(t, 100, "1/h", 1000)
	def := n.Find("bench").Definition
	def.Key = key
	if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
		t.Fatal(err)
	}
	n.Begin()
	return n
}

// Older versions stored some buckets under the caller's raw key, such as a whole IPv6 address or an
// API key. Their usage counts once under the normalized key, however many nodes load them, and the
// API key is not stored again.
func TestBucketsOfOldKeysCountUnderTheNewOne(t *testing.T) {
	for _, c := range []struct {
		key, now string
		old      []string
	}{
		{"ip", "2001:db8::9", []string{"2001:db8::1", "2001:db8::2"}},
		{"header=X-API-Key,hash", "sk-123", []string{"sk-123"}},
	} {
		older := keyedNode(t, "") // does not normalize keys
		for _, key := range c.old {
			older.Take("bench", key, 30)
		}
		kept := packAll(t, older.Buckets())
		a, b := keyedNode(t, c.key), keyedNode(t, c.key)
		for range 2 { // the second load simulates a restart before the segment was rewritten
			joinAll(t, a.Buckets(), kept, clockOf(older), a.Now())
		}
		joinAll(t, b.Buckets(), kept, clockOf(older), b.Now())
		want := 100 - crdt.Milli(30*len(c.old))
		wantLevel(t, a, c.now, want)
		if changed := a.Buckets().Changed(); changed&(1<<a.Find("bench").Segment(c.old[0])) == 0 {
			t.Error("the segment of the old key is not stored again")
		}
		a.Take("bench", c.now, 5)
		from := a.Buckets()
		batch, _ := from.Pack(nil, from.Drain(nil, false), maxBatch)
		learn(t, b.Buckets(), batch)
		wantLevel(t, b, c.now, want-5)
		for _, batches := range packAll(t, from) {
			for _, batch := range batches {
				if bytes.Contains(batch, []byte(c.old[0])) {
					t.Errorf("%s is stored again", c.old[0])
				}
			}
		}
	}
}

// A peer's bucket whose key is an unhashed API key is not merged, because this node would then store
// the secret.
func TestAPeersAPIKeysAreNotTakenIn(t *testing.T) {
	older, n := keyedNode(t, ""), keyedNode(t, "header=X-API-Key,hash")
	older.Take("bench", "sk-123", 30)
	older.Take("bench", "0f2c10bf3d128c719c6bfa4ecbae94b7", 30)
	from := older.Buckets()
	ids := from.Drain(nil, false)
	batch, _ := from.Pack(nil, ids[1:], maxBatch) // skip the first ID, which is the set of limits
	if learnt := learn(t, n.Buckets(), batch); len(learnt) != 1 {
		t.Errorf("%d buckets were taken in, want the one of a hash", len(learnt))
	}
}

// A limit that all requests share has one bucket, also for a program that calls the node directly.
func TestAGlobalLimitHasOneBucket(t *testing.T) {
	n := keyedNode(t, "global")
	n.Take("bench", "alice", 30)
	wantLevel(t, n, "bob", 70)
}
