package crdt

import (
	"reflect"
	"testing"
)

// Settings without a fixed position are encoded as words of the text format, and survive a round trip.
func TestSettingsTravelAsWords(t *testing.T) {
	quota := Definition{Name: "a", Capacity: Token, MaxBuckets: 1}
	for words, change := range map[string]func(*Definition){
		"window=5h":     func(d *Definition) { d.Window, _ = ParseWindow("5h") },
		"window=31d":    func(d *Definition) { d.Window, _ = ParseWindow("31d") },
		"starts=17":     func(d *Definition) { d.Window, d.Zone = MonthFrom(17), "Europe/Berlin" },
		"warn_at=95":    func(d *Definition) { d.Window, d.WarnAt, d.WarnMore = Day, 80, []uint8{95} },
		"counts=tokens": func(d *Definition) { d.Window, d.Amount = Day, "tokens" },
		"counts=tokens starts=2 warn_at=95,100": func(d *Definition) {
			d.Window, d.Amount, d.WarnAt, d.WarnMore = MonthFrom(2), "tokens", 80, []uint8{95, 100}
		},
		"":                          func(d *Definition) { d.Window, d.WarnAt = Month, 80 },
		"window=24h":                func(d *Definition) { d.UnknownWords = "window=24h" }, // no version writes this spelling
		"window=90m":                func(d *Definition) { d.UnknownWords = "window=90m" }, // a later version may write this
		"starts=last":               func(d *Definition) { d.UnknownWords = "starts=last" },
		"window=5h starts=17":       func(d *Definition) { d.UnknownWords = "window=5h starts=17" },
		"warn_at=95,90":             func(d *Definition) { d.WarnAt, d.UnknownWords = 80, "warn_at=95,90" },
		"warn_at=80":                func(d *Definition) { d.WarnAt, d.UnknownWords = 80, "warn_at=80" },
		"warn_at=300":               func(d *Definition) { d.WarnAt, d.UnknownWords = 80, "warn_at=300" },
		"sized_by=caller window=5h": func(d *Definition) { d.setWords("sized_by=caller"); d.Window, _ = ParseWindow("5h") },
		"window=3h":                 func(d *Definition) { d.Rate, d.UnknownWords = Rate{1, 1}, "window=3h" }, // a rate with a window has no meaning yet
	} {
		d := quota
		change(&d)
		window := d.Window.fixed()
		text := d.text()
		if text != words || window >= windows {
			t.Errorf("%q: window %d and %q travel", words, window, text)
		}
		set, err := DecodeSet(newSet(t, 0, 1, d).Bytes())
		if err != nil || !reflect.DeepEqual(set.Limits[0], d) {
			t.Errorf("%q: %v %+v", words, err, set)
		}
	}
}
