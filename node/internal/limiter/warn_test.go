package limiter

import (
	"testing"

	"github.com/openclaw/edge/crdt"
)

// Each warn_at threshold applies from the first token that exceeds it.
func TestEachShareWarns(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	limit := crdt.Definition{Name: "bench", Capacity: 100 * crdt.Token, Window: crdt.Day, WarnAt: 80, WarnMore: []uint8{90, 95}, MaxBuckets: 1000}
	if err := q.Force([]crdt.Definition{limit}, 3); err != nil {
		t.Fatal(err)
	}
	for used, want := range map[int64]uint8{1: 0, 80: 0, 81: 80, 90: 80, 91: 90, 95: 90, 96: 95, 100: 95} {
		d, err := q.Take("bench", string(rune('A'+used)), used)
		if got := d.WarnsAt(); err != nil || got != want {
			t.Errorf("%d of 100 used: warned at %d%%, want %d%% (%v)", used, got, want, err)
		}
	}
}
