package ctl

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestRowsOfSeveralRunsComeInOrder(t *testing.T) {
	var rows sortedRows
	var want, got []string
	for i, n := range rand.New(rand.NewPCG(1, 2)).Perm(1000) {
		key := strings.Repeat("k", n%3) + fmt.Sprint(n)
		rows.add(key, []byte(key+"\n"))
		want = append(want, key+"\n")
		if i%250 == 249 { // the last run is then empty
			rows.endRun()
		}
	}
	slices.Sort(want)
	for text := range rows.texts {
		got = append(got, string(text))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestRowsAreHeldCompressed(t *testing.T) {
	var rows sortedRows
	text := strings.Repeat("monthly,pro,", 100)
	for i := range runBytes / len(text) {
		rows.add(fmt.Sprint("customer-", i), []byte(text))
	}
	if len(rows.runs) != 1 || len(rows.runs[0]) > runBytes/10 || len(rows.pending) > runBytes/10 {
		t.Errorf("%d runs, and %d bytes beside them", len(rows.runs), len(rows.pending))
	}
}

func formatUsage(t *testing.T, format usageFormat, page api.UsagePage) string {
	t.Helper()
	var rows sortedRows
	for _, u := range slices.Backward(page.Usage) {
		rows.add(u.Key, format.row(page.Keys, &u))
	}
	var text strings.Builder
	out := bufio.NewWriter(&text)
	if err := format.write(out, &page, &rows); err != nil || out.Flush() != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestAnExportEqualsItsUnsortedFormats(t *testing.T) {
	page := api.UsagePage{Keys: []string{"org"}, StrictUnavailable: `"usage":[`}
	for _, key := range []string{"<a&b>", "a\tb", "acme", "ünïcödé-and-the-longest"} {
		page.Usage = append(page.Usage, api.Used{Limit: "monthly", Key: key, Used: float64(len(key)) * 1000.5, Plan: "pro"})
	}
	var asTable, asJSON strings.Builder
	usageTable(&asTable, page.Usage, false)
	if err := json.NewEncoder(&asJSON).Encode(page); err != nil {
		t.Fatal(err)
	}
	for format, want := range map[usageFormat]string{new(usageColumns): asTable.String(), usageJSON{}: asJSON.String()} {
		if got := formatUsage(t, format, page); got != want {
			t.Errorf("%T writes\n%s\nwant\n%s", format, got, want)
		}
	}
}

func TestUnsortedRowsKeepTheirOrder(t *testing.T) {
	var file heldFile
	var want, got strings.Builder
	for i := range 1000 {
		fmt.Fprintln(io.MultiWriter(&file, &want), 1000-i)
		if i%300 == 0 {
			file.chunks.endRun()
		}
	}
	if err := file.writeTo(&got); err != nil || got.String() != want.String() || file.lines != 1000 {
		t.Errorf("%d lines: %q, %v", file.lines, &got, err)
	}
}
