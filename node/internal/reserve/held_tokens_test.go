package reserve

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// The missing tokens are available as soon as enough estimates have expired, without waiting for
// the last one.
func TestEstimatesComeBackOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		l := n.Find("bench")
		long := mustReserve(t, n, "alice", 10, time.Hour)
		soon := mustReserve(t, n, "alice", 90, 6*time.Second)
		for _, c := range []struct {
			tokens int64
			after  time.Duration
			ok     bool
		}{{50, 7 * time.Second, true}, {90, 7 * time.Second, true}, {91, time.Hour + time.Second, true}, {101, 0, false}} {
			if at, ok := n.FreedBy(l, "alice", c.tokens); ok != c.ok || ok && time.Until(at) != c.after {
				t.Errorf("%d tokens: %v after %v", c.tokens, ok, time.Until(at))
			}
		}
		mustSettle(t, n, soon.ID, 0)
		if held := n.Reserved(l, "alice"); held != 10 {
			t.Errorf("%d are reserved", held)
		}
		mustSettle(t, n, long.ID, 0)
		if held, open := n.Reserved(l, "alice"), n.Reservations.shares.of["bench"].keys; held != 0 || len(open) > 0 {
			t.Errorf("%d are reserved, by %v", held, open)
		}
	})
}

// An estimate that the overflow bucket has served does not count as reserved in the key's own
// bucket, which will not get it back.
func TestWhatAnotherBucketServedIsNotReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		for i := range 10 { // use up the limit's buckets, so that further keys get the overflow bucket
			n.Take("bench", fmt.Sprint("key-", i), 5)
		}
		out := mustReserve(t, n, "eve", 30, time.Minute)
		if held := n.Reserved(n.Find("bench"), "eve"); !out.Take.Shared || held != 0 {
			t.Errorf("%d are reserved: %+v", held, out.Take)
		}
	})
}

// A stored reservation with a raw API key is settled in the bucket that the key maps to now. The
// first release stored raw keys even without a config edit, so the keys of its reservations are
// hashed when they are merged.
func TestAStoredReservationCountsUnderTheNewKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		older, n := reserver(t), reserver(t)
		def := n.Find("bench").Definition
		def.Key = "header=X-API-Key,hash"
		if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
			t.Fatal(err)
		}
		out := mustReserve(t, older, "sk-123", 30, time.Minute)
		err := older.Items().Save(t.Context(), nil, 1<<20, func(_ int, b []byte) error {
			return n.Items().Load(b, time.Now(), crdt.Readings{})
		})
		if err != nil {
			t.Fatal(err)
		}
		mustSettle(t, n, out.ID, 80)
		wantLevel(t, n, "sk-123", 950) // the estimate of 30 tokens is in a bucket that this node has not loaded

		for _, rec := range older.byHash {
			first := reservations.Reservation{ID: rec.ID, Estimate: rec.Estimate}
			first.ID[12]++ // the first release's IDs do not say when they were made
			first.Apply(older.Writer, first.Cost)
			n.join(&first, n.Wall().Unix(), true, func(uint32) {})
			if got := n.find(first.ID); got == nil || got.Key == "sk-123" {
				t.Errorf("of the first release: %+v", got)
			}
		}
	})
}
