package rejections

import "testing"

func TestOnlyLastingRejectionsAreReported(t *testing.T) {
	named := Causes{Token: true, UnknownLimit: true, Limit: "api"}
	for _, c := range []struct {
		name, limit           string
		rejected, every, good int // rejections come every so many seconds, and good requests each second
		want                  Causes
	}{
		{"all callers", "api", 10, 1, 0, named},
		{"the only caller is slow", "api", 1, 5, 0, named},
		{"one service beside a busy one", "api", 10, 1, 100_000, named},
		{"text that is no name", "run: this", 10, 1, 0, Causes{Token: true, UnknownLimit: true}},
		{"strays on an idle node", "api", 1, 10, 0, Causes{}},
		{"strays on a busy node", "api", 1, 1, 100, Causes{}},
		{"a scan", "api", 1000, 60, 0, Causes{}},
	} {
		var m Monitor
		var total uint64
		decided := func() uint64 { return total }
		for second := range 3 * window {
			for i := 0; i < c.rejected && second%c.every == 0; i++ {
				m.BadToken()
				m.UnknownLimit(c.limit)
			}
			total += uint64(c.good)
			m.Tick(decided)
			if got := m.Causes(); got != c.want && (second >= window || c.want == Causes{}) {
				t.Fatalf("%s: after %d s, got %+v, want %+v", c.name, second, got, c.want)
			}
		}
		for range window {
			m.Tick(decided)
		}
		if got := m.Causes(); got != (Causes{}) {
			t.Errorf("%s: %+v remains after the rejections have ended", c.name, got)
		}
	}
}
