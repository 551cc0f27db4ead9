package counter

import (
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
)

// Reservations and lockouts store these values, so they must not change.
func TestStoredFormsAreThoseOfTheReleases(t *testing.T) {
	start := time.Date(2030, 1, 17, 0, 0, 0, 0, time.UTC)
	var short crdt.Definition
	short.SetInterval(crdt.IntervalOf(10 * time.Second))
	for _, c := range []struct {
		limit   crdt.Definition
		code    uint32
		lineage string
	}{
		{crdt.Definition{Settings: crdt.Settings{InFlight: true}}, 1, "in flight"},
		{crdt.Definition{}, 2, "refills quorum"},
		{short, 2, "refills quorum"},
		{crdt.Definition{Sliding: time.Hour, Policy: crdt.Open}, 4, "refills open"},
		{crdt.Definition{Window: crdt.MonthFrom(17), Zone: "UTC", Policy: crdt.Open}, crdt.Generation(start), "month 17 UTC"},
	} {
		id := Of(&c.limit, start)
		if id.Code() != c.code || FromCode(c.code) != id {
			t.Errorf("%s: %+v has the code %d, want %d", c.lineage, id, id.Code(), c.code)
		}
		if Lineage(&c.limit) != uint32(xxhash.Sum64String(c.lineage))|1 {
			t.Errorf("%s: the lineage has changed", c.lineage)
		}
	}
}
