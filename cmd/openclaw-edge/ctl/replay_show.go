package ctl

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/openclaw/edge/node/tools"
)

const histogramWidth = 40

// showReplay writes the report to standard output, and formats, skipped lines and warnings to
// standard error.
func (s *session) showReplay(r *tools.ReplayReport) error {
	if s.json {
		body, err := json.Marshal(r)
		if err != nil {
			return err
		}
		fmt.Fprintln(s.out, graphicJSON(string(body)))
	} else {
		s.showReplayTables(r)
	}
	for _, format := range r.Formats {
		fmt.Fprintln(s.errs, "detected format of", format)
	}
	for _, line := range r.SkippedLines {
		fmt.Fprintln(s.errs, "skipped", line)
	}
	for _, warning := range r.Warnings {
		s.warn("%s", warning)
	}
	fmt.Fprintln(s.errs, "The address of a proxy or a CDN stands for many clients. Check whose addresses these are before you limit them.")
	return nil
}

func (s *session) showReplayTables(r *tools.ReplayReport) {
	s.say("%s, %d skipped, %d late", Plural(r.Lines, "line"), r.Skipped, r.Late)
	for _, l := range r.Limits {
		s.say("\n%s: %d of %s denied, %d unknown", l.Limit, l.Denied, Plural(l.Requests, "request"), l.Unknown)
		if l.Keys == 0 {
			continue
		}
		if l.BannedKeys != nil {
			s.say("%d of %s banned", *l.BannedKeys, Plural(l.Keys, "key"))
		} else {
			s.say("%d of %s denied", l.DeniedKeys, Plural(l.Keys, "key"))
		}
		var rows [][]string
		for _, k := range l.Top {
			rows = append(rows, []string{strconv.Itoa(k.Denied), shortened(name(k.Key))})
		}
		if rows != nil {
			s.say("")
			table(s.out, "DENIED|KEY", rows)
		}
		s.say("")
		table(s.out, "NEEDED|KEYS", histogram(l.Needed.Histogram))
		s.say("\nNeeded capacity: p50 %d, p99 %d, max %d", l.Needed.P50, l.Needed.P99, l.Needed.Max)
		if l.Suggested > 0 {
			s.say("Suggested: capacity %d, which would have denied nothing to at least 99%% of the keys", l.Suggested)
		}
	}
	if g := r.Group; g != nil {
		s.say("\nGroup %s: %d of %s denied", g.Name, g.Denied, Plural(g.Requests, "request"))
	}
	s.say("")
}

// histogram returns a row for each of the bins 1, 2, 3-4, 5-8 and so on, starting at the first bin
// that is not empty.
func histogram(counts []int) (rows [][]string) {
	most := slices.Max(counts)
	digits := len(strconv.Itoa(most))
	for i, count := range counts {
		if count == 0 && rows == nil {
			continue
		}
		label := strconv.Itoa(1 << i)
		if i > 1 {
			label = fmt.Sprintf("%d-%d", 1<<(i-1)+1, 1<<i)
		}
		bar := strings.Repeat("#", (count*histogramWidth+most-1)/most)
		rows = append(rows, []string{label, strings.TrimRight(fmt.Sprintf("%*d %s", digits, count, bar), " ")})
	}
	return rows
}

// graphicJSON escapes the control characters that JSON allows in a string, but a terminal may act on.
func graphicJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsGraphic(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
