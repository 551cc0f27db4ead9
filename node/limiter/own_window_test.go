package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// setWindow changes the window of the quota "bench", which has a capacity of 100.
func (q *quotas) setWindow(w crdt.Window) {
	q.t.Helper()
	if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: 100 * crdt.Token, Window: w, MaxBuckets: 1000}}, 3); err != nil {
		q.t.Fatal(err)
	}
}

func lengthOf(t *testing.T, text string) crdt.Window {
	w, err := crdt.ParseWindow(text)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// The test starts at noon on 31 December. The current 5-hour window began at 11:00, and the month
// that starts on the 17th lasts into January.
func TestQuotasOfOwnWindows(t *testing.T) {
	for _, c := range []struct {
		window crdt.Window
		rest   time.Duration
	}{{lengthOf(t, "5h"), 4 * time.Hour}, {crdt.MonthFrom(17), (16*24 + 12) * time.Hour}} {
		q := newQuotas(t, crdt.Quorum)
		q.setWindow(c.window)
		if d := q.take(70, true, 30); d.ResetAfter != c.rest {
			t.Errorf("%s begins anew in %v, want %v", c.window, d.ResetAfter, c.rest)
		}
		q.pass(c.rest - time.Second)
		q.take(31, false, 30)
		q.pass(time.Second)
		q.take(31, true, 69)
	}
}

// A node of the first release does not support user-defined windows. It must neither merge nor
// refill their buckets, and must not ask its peers to resend them, because it would keep asking
// forever.
func TestAnOwnWindowBesideAnOlderNode(t *testing.T) {
	for _, w := range []crdt.Window{lengthOf(t, "5h"), crdt.MonthFrom(17)} {
		q, older := newQuotas(t, crdt.Quorum), newQuotas(t, crdt.Quorum)
		older.take(10, true, 90) // the limit had another window before
		q.setWindow(w)
		older.setWindow(w)
		l := older.Find("bench") // change the limit to what that release decodes
		l.Window = crdt.NoWindow
		l.Present = crdt.Present{Count: 1 << 24}
		q.view.Members[0].Version, q.view.Members[1].Version, q.view.Members[2].Version = 0, gossip.Version, gossip.Version
		q.take(1, true, 99)
		ids, _ := q.Buckets().Scan(1, nil, 100)
		for _, how := range []uint32{0, slotItem, slotItem | openedItem} {
			batch, _ := q.Buckets().Pack(nil, []uint32{ids[0] | how}, 1<<16)
			if learnt := learn(t, older.Buckets(), batch); len(ids) != 1 || len(learnt) > 0 {
				t.Errorf("%s: the older node takes over %d buckets", w, len(learnt))
			}
		}
	}
}
