package speed_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// table has the cells of one setup, by the names of the feature and the frontend.
type table map[[2]string]cell

// column is a heading, and a function that returns the text for a feature, or "".
type column struct {
	title string
	text  func(feature string) string
}

// write prints the CPU times as Markdown, and then the ratios to the baseline, if there is one.
func (t table) write(w io.Writer, s setup) {
	times := []column{{"Redis", t.redisTime}}
	var ratios []column
	for _, f := range frontends {
		times = append(times, column{f.title, func(feature string) string { return t[[2]string{feature, f.name}].time(f.kind) }})
		ratios = append(ratios, column{f.title, func(feature string) string { return t[[2]string{feature, f.name}].ratio("baseline") }})
	}
	writeMarkdown(w, fmt.Sprintf("%v: µs of CPU time per call (÷ Redis)", s), times)
	writeMarkdown(w, fmt.Sprintf("%v: CPU time of the nodes ÷ that of the baseline", s), ratios)
}

// redisTime returns the median of all rounds that Redis has run for a feature.
func (t table) redisTime(feature string) string {
	var us []float64
	for _, f := range frontends {
		us = append(us, t[[2]string{feature, f.name}]["redis"]...)
	}
	return microseconds(us)
}

func (c cell) time(kind frontendKind) string {
	switch {
	case kind == library:
		return microseconds(c["caller"])
	case c["redis"] == nil:
		return microseconds(c["ours"])
	}
	return microseconds(c["ours"]) + " (" + c.ratio("redis") + ")"
}

func (c cell) ratio(other string) string {
	if c[other] == nil {
		return ""
	}
	return fmt.Sprintf("%.2f", medianRatio(c["ours"], c[other]))
}

func microseconds(rounds []float64) string {
	if rounds == nil {
		return ""
	}
	us := median(rounds)
	if us < 9.95 {
		return fmt.Sprintf("%#.2g", us)
	}
	return fmt.Sprintf("%.0f", us)
}

// writeMarkdown prints a table without its empty rows and columns.
func writeMarkdown(w io.Writer, caption string, columns []column) {
	columns = slices.DeleteFunc(columns, func(c column) bool {
		return !slices.ContainsFunc(features, func(f feature) bool { return c.text(f.name) != "" })
	})
	if len(columns) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n\n| Call |", caption)
	for _, c := range columns {
		fmt.Fprintf(w, " %s |", c.title)
	}
	fmt.Fprintf(w, "\n| --- |%s\n", strings.Repeat(" ---: |", len(columns)))
	for _, f := range features {
		var texts []string
		for _, c := range columns {
			texts = append(texts, c.text(f.name))
		}
		if strings.Join(texts, "") != "" {
			fmt.Fprintf(w, "| %s | %s |\n", f.title, strings.Join(texts, " | "))
		}
	}
	fmt.Fprintln(w)
}
