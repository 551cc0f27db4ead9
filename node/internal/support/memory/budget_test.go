package memory

import (
	"testing"
	"time"
)

func TestSpareMemoryCountsButNeverFillsANode(t *testing.T) {
	for spare, want := range map[int64]int64{20: 0, 80: 55, 1000: 75} {
		if got := (Sizes{Spare: spare}).total(100); got != want {
			t.Errorf("%d spare bytes count as %d, want %d", spare, got, want)
		}
	}
}

func TestTheBacklogOfPeersIsEstimated(t *testing.T) {
	for name, c := range map[string]struct {
		added Added
		lag   time.Duration
		want  int64
	}{
		"a flood through all nodes": {Added{Own: 100, Copied: 20}, time.Minute, 1800},
		"through this node only":    {Added{Own: 120}, time.Minute, 0},
		"through the peers only":    {Added{Copied: 120}, time.Minute, 0},
		"all has arrived":           {Added{Own: 40, Copied: 80}, time.Minute, 0},
		"no peer lags":              {Added{Own: 100, Copied: 20}, 0, 0},
	} {
		b := backlog{{}}
		if got := b.estimate(sample{time.Time{}.Add(time.Minute), 1200, c.added}, []time.Duration{c.lag, c.lag}); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}
