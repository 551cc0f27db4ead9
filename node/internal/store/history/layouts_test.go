package history

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

func setOf(t *testing.T, d crdt.Definition) *crdt.Set {
	t.Helper()
	d.Name, d.Capacity, d.MaxBuckets = "a", crdt.Token, 1
	set, err := crdt.NewSet(0, 1, []crdt.Definition{d})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestWhichChangesSetAnEstimateAside(t *testing.T) {
	first := time.Date(2030, 5, 1, 0, 0, 0, 0, time.UTC)
	second, rate := first.AddDate(0, 0, 1), crdt.LockRate
	type def = crdt.Definition
	for name, c := range map[string]struct {
		from, to def
		day      time.Time // on which the estimate is taken, at noon
		start    time.Time // of the new window
		aside    bool
	}{
		"policy of a quota":        {def{Window: crdt.Day}, def{Window: crdt.Day, Policy: crdt.Open}, second, second, false},
		"policy of a token bucket": {def{Rate: rate}, def{Rate: rate, Policy: crdt.Open}, second, time.Time{}, true},
		"window with that start":   {def{Window: crdt.Month}, def{Window: crdt.Day}, first, first, false},
		"shorter window":           {def{Window: crdt.Month}, def{Window: crdt.Day}, second, second, true},
		"longer window":            {def{Window: crdt.Day}, def{Window: crdt.Month}, second, first, true},
		"time zone":                {def{Window: crdt.Day, Zone: "Europe/Berlin"}, def{Window: crdt.Day}, second, second, true},
		"kind":                     {def{Window: crdt.Day}, def{Rate: rate}, second, time.Time{}, true},
	} {
		t.Run(name, func(t *testing.T) {
			m, noon := newMachine(t), c.day.Add(12*time.Hour)
			m.second = noon.Unix() + 1
			m.start(setOf(t, c.from)).Begin()
			h := m.start(setOf(t, c.to))
			check := func(when string, at int64, want bool) {
				if got := h.IsSetAside("a", at, c.start); got != want {
					t.Errorf("%s: %v, want %v", when, got, want)
				}
			}
			check("while the node starts", noon.UnixMilli(), c.aside)
			h.Begin()
			h = m.start(setOf(t, c.to))
			h.Begin()
			check("after another restart", noon.UnixMilli(), c.aside)
			check("taken after the change", h.EditedAt()+1, false)
			h.Applied(setOf(t, c.from))
			check("after a revert", noon.UnixMilli(), false)
		})
	}
}
