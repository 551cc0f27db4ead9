package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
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
