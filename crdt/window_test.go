package crdt

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/openclaw/edge/testnet/seeds"
)

func TestWindows(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		window         string
		at, start, end string
	}{
		{"minute", "2026-12-21T04:05:06Z", "2026-12-21T04:05:00Z", "2026-12-21T04:06:00Z"},
		{"hour", "2026-12-21T04:05:06Z", "2026-12-21T04:00:00Z", "2026-12-21T05:00:00Z"},
		{"day", "2026-12-20T22:59:59Z", "2026-12-19T23:00:00Z", "2026-12-20T23:00:00Z"},
		{"day", "2026-12-20T23:00:00Z", "2026-12-20T23:00:00Z", "2026-12-21T23:00:00Z"},
		{"day", "2026-03-29T12:00:00Z", "2026-03-28T23:00:00Z", "2026-03-29T22:00:00Z"}, // of 23 hours
		{"week", "2026-12-20T22:59:59Z", "2026-12-13T23:00:00Z", "2026-12-20T23:00:00Z"},
		{"month", "2026-12-31T23:30:00Z", "2026-12-31T23:00:00Z", "2027-01-31T23:00:00Z"},
		{"year", "2026-06-01T00:00:00Z", "2025-12-31T23:00:00Z", "2026-12-31T23:00:00Z"},
		{"5h", "2026-12-24T04:39:00Z", "2026-12-24T04:00:00Z", "2026-12-24T09:00:00Z"}, // after 47,300 of them
		{"5h", "2000-01-01T00:00:00Z", "2000-01-01T00:00:00Z", "2000-01-01T05:00:00Z"},
		{"5h", "1999-12-31T23:59:59Z", "1999-12-31T19:00:00Z", "2000-01-01T00:00:00Z"},
		{"7d", "2026-12-24T04:39:00Z", "2026-12-19T00:00:00Z", "2026-12-26T00:00:00Z"}, // from Saturday on, as 2000 began
		{"lifetime", "2026-06-01T00:00:00Z", "1970-01-01T00:00:00Z", "2120-01-01T00:00:00Z"},
		{"lifetime", "1970-01-01T00:00:05Z", "1970-01-01T00:00:00Z", "2120-01-01T00:00:00Z"}, // a machine without a battery
	} {
		w, err := ParseInterval(c.window)
		at, _ := time.Parse(time.RFC3339, c.at)
		start, end := w.Around(at, berlin)
		got := [2]string{start.UTC().Format(time.RFC3339), end.UTC().Format(time.RFC3339)}
		if err != nil || got != [2]string{c.start, c.end} {
			t.Errorf("%s at %s: %v, want %s to %s", c.window, c.at, got, c.start, c.end)
		}
	}
}

func TestAMonthBeginsOnItsDay(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	for _, c := range []struct{ at, start, end string }{
		{"2026-12-16T22:59:59Z", "2026-11-16T23:00:00Z", "2026-12-16T23:00:00Z"},
		{"2026-12-16T23:00:00Z", "2026-12-16T23:00:00Z", "2027-01-16T23:00:00Z"},
		{"2027-01-05T00:00:00Z", "2026-12-16T23:00:00Z", "2027-01-16T23:00:00Z"},
		{"2027-04-01T00:00:00Z", "2027-03-16T23:00:00Z", "2027-04-16T22:00:00Z"},
	} {
		at, _ := time.Parse(time.RFC3339, c.at)
		start, end := MonthFrom(17).Around(at, berlin)
		if got := [2]string{start.UTC().Format(time.RFC3339), end.UTC().Format(time.RFC3339)}; got != [2]string{c.start, c.end} {
			t.Errorf("at %s: %v, want %s to %s", c.at, got, c.start, c.end)
		}
	}
	if MonthFrom(1) != Month {
		t.Error("a month from its 1st on is another window than a month")
	}
}

// A length has one name, however it is written.
func TestLengthsAsPeopleWriteThem(t *testing.T) {
	for text, want := range map[string]string{"5h": "5h", "5 h": "5h", "5 hours": "5h", "05h": "5h", "23h": "23h", "1h": "hour", "24h": "day", "1 day": "day", "1d": "day",
		"48h": "2d", "120h": "5d", "31d": "31d", "744h": "31d", "36h": "36h", "1s": "second", "second": "second", "60s": "minute", "90s": "90s", "15 minutes": "15m", "1.5h": "90m", "2w": "14d", "90d": "90d"} {
		if w, err := ParseInterval(text); err != nil || w.String() != want {
			t.Errorf("%s is %s, %v; want %s", text, w, err, want)
		}
	}
	for _, text := range []string{"", "5", "h", "0h", "-5h", "500ms", "1.5s", "3651d", "99999999999999999999h", "5hd"} {
		if w, err := ParseInterval(text); err == nil {
			t.Errorf("%q is %s", text, w)
		}
	}
}

// In zones without a midnight on some days, with two on others, and of a day that never was: windows follow each other
// without a gap, hold their time, and begin their date.
func TestDaysOfOddZones(t *testing.T) {
	seeds.SkipSlow(t)
	for _, name := range []string{"America/Havana", "Asia/Beirut", "America/Santiago", "America/Asuncion", "Africa/Cairo", "Asia/Gaza",
		"America/Sao_Paulo", "America/Scoresbysund", "Atlantic/Azores", "Australia/Lord_Howe", "America/St_Johns", "Pacific/Apia", "Asia/Tehran", "Europe/Dublin"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range []Window{Day, Week, Month, Year, MonthFrom(2), MonthFrom(17), MonthFrom(28)} {
			last, end := w.Around(time.Date(2006, 1, 1, 0, 0, 0, 0, time.UTC), zone)
			for at := last; at.Year() < 2032; at = at.Add(13*time.Hour + 11*time.Minute) {
				start, next := w.Around(at, zone)
				switch {
				case start.After(at) || !next.After(at):
					t.Fatalf("%s of %s at %v: %v to %v", w, name, at, start, next)
				case !start.Equal(last) && !start.Equal(end):
					t.Fatalf("%s of %s at %v: %v follows %v", w, name, at, start, end)
				case start.In(zone).Day() == start.Add(-time.Minute).In(zone).Day():
					t.Fatalf("%s of %s: %v begins no day", w, name, start)
				}
				last, end = start, next
			}
		}
	}
}

func TestOnlyAnIntervalHoldsACustomLength(t *testing.T) {
	if w, err := ParseWindow("15m"); err == nil {
		t.Errorf("ParseWindow lost the length: %v", w)
	}
	d := Definition{Name: "a", Capacity: Token, Window: Custom, MaxBuckets: 1}
	if _, err := NewSet(0, 1, []Definition{d}); err == nil {
		t.Error("a custom window without a length was accepted")
	}
	d.SetInterval(IntervalOf(15 * time.Minute))
	if _, start, end, _ := d.Span(time.Date(2026, 1, 1, 0, 20, 0, 0, time.UTC), time.UTC); start.Minute() != 15 || end.Minute() != 30 {
		t.Errorf("the window is from %v to %v", start, end)
	}
	if d.Window = Day; d.Interval() != IntervalOf(24*time.Hour) {
		t.Errorf("after assigning Window, the interval is %#v", d.Interval())
	}
}
