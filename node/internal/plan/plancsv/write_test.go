package plancsv

import (
	"bytes"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

func FuzzWrittenCustomersAreReadBack(f *testing.F) {
	for _, text := range []string{"acme", "=1+1", "x;=1;", "'=1", "#N/A", "1.23457E+17", "no", "TRUE", "-", "NaN", `"no"`, `"a"`, " a ", "a\r\nb", "\x00", "Total", "a=b,c", "no\u200b", "a\u00a0b"} {
		f.Add(text, text)
	}
	f.Fuzz(func(t *testing.T, id, note string) {
		isText := func(s string) bool { return s != "" && utf8.ValidString(s) }
		if !isText(id) || !isText(note) || len(id)+len(note) > 1000 {
			return
		}
		until := time.Date(2030, 1, 31, 18, 0, 0, 5e6, time.UTC)
		var file bytes.Buffer
		if err := Write(&file, []api.Customer{
			{Customer: "user=" + id, Plan: "pro", Blocked: note, BlockedUntil: &until},
			{Customer: "org=" + id, Overrides: []api.PlanNumber{{Limit: "burst", ZeroCapacity: true, RefillRate: 1.125}, {Limit: "daily", Unlimited: true}}},
		}); err != nil {
			t.Fatal(err)
		}
		want := "user=" + id + " plan:pro blocked:" + note + " until:2030-01-31T18:00:00.005Z | org=" + id + " burst:0,1.1250/s daily:unlimited,"
		var rounding sheet.Rounding
		rounding.Add(id, 1)
		_, _, rounded := rounding.Found()
		if got := describe(file.String(), schema); got != want && !rounded {
			t.Errorf("%s\ngot  %q\nwant %q", &file, got, want)
		}
	})
}

func TestRatesAreWrittenExactly(t *testing.T) {
	for _, text := range []string{"10", "1.125", "1000000", "5/15m", "1/7s", "1000/h", "1/d", "100/7d", "1000003/30d", "1/365d", "0.123456789", "0.123456789/d", "7/1.5s"} {
		want, err := crdt.ParseRate(text)
		if err != nil {
			t.Fatal(err)
		}
		cell, err := refillRate(rateCell(want.PerSecond()), ',')
		if got, _ := crdt.ParseRate(cell); err != nil || got != want {
			t.Errorf("%s is written as %q: %v", text, cell, err)
		}
	}
}
