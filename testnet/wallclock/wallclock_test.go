package wallclock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
)

// waited returns how long AvoidResets takes.
func waited(t testing.TB, config string) time.Duration {
	began := time.Now()
	AvoidResets(t, config)
	return time.Since(began)
}

func TestOnlyAWindowThatEndsSoonIsAwaited(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		config   string
		at, want time.Duration // virtual time begins at midnight UTC
	}{
		{"window: day", day - time.Minute, 61 * time.Second},
		{"window: day", day - beforeMidnight, 0},
		{"window: day", time.Hour - time.Second, 0},
		{"window: day", 0, 0},
		{"{window: lifetime}, {window: month}, {window: day}", 31*day - time.Second, 2 * time.Second},
		{"window: day, time_zone: Asia/Tokyo", 15*time.Hour - time.Second, 2 * time.Second},
		{"window: hour", time.Hour - time.Second, 2 * time.Second},
		{"window: hour", time.Hour - beforeHour, 0},
		{"window: 5h", 25*time.Hour - time.Second, 2 * time.Second},
		{"window: 5h", day - time.Second, 0},
		{"window: 1h, sliding: true", day - time.Second, 0},
		{"{window: lifetime}, {window: minute}, {refill_rate: 1/d}", day - time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(c.at)
			if got := waited(t, c.config); got != c.want {
				t.Errorf("%s, at %v: waited %v, want %v", c.config, c.at, got, c.want)
			}
		})
	}
}

// subtest stands in for t.Run, which a bubble forbids.
type subtest struct{ testing.TB }

func (s subtest) Name() string { return s.TB.Name() + "/subtest" }

func TestALaterNodeOfATestDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(24*time.Hour - beforeMidnight)
		AvoidResets(t, "window: day")
		time.Sleep(time.Second)
		if got := waited(t, "window: day") + waited(subtest{t}, "window: month"); got != 0 {
			t.Errorf("waited %v, and so reset the quotas of the first node", got)
		}
	})
}

func TestTheEndsAreThoseOfANode(t *testing.T) {
	for _, window := range []string{"hour", "5h", "168h", "day", "week", "month", "year", "30d", "3000d"} {
		interval, err := crdt.ParseInterval(window)
		if err != nil {
			t.Fatal(err)
		}
		_, want := interval.Around(time.Date(2030, 6, 15, 12, 30, 0, 0, time.UTC), time.UTC)
		if got, _ := nextEnd(interval.String(), want.Add(-time.Second)); !got.Equal(want) {
			t.Errorf("%s ends at %v, want %v", interval, got, want)
		}
	}
}
