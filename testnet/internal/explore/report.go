package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const noTime = "no time was left to finish a history"

func (s *schedule) showProgress(elapsed time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tests, played, failed := s.totals()
	fmt.Fprintf(s.out, "%v: %d histories of %d tests, %d failed\n", elapsed.Round(time.Second), played, tests, failed)
}

// totals counts the tests that have played a history, their histories, and the failed ones.
func (s *schedule) totals() (tests, played, failed int) {
	for _, t := range s.tests {
		tests += min(1, t.played)
		played += t.played
		failed += len(t.failures)
	}
	return tests, played, failed
}

// report prints the summary after run has returned. It returns an error if a history has failed, or
// if none was played.
func (s *schedule) report() error {
	var failures []string
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nPACKAGE\tTEST\tHISTORIES\tFAILED\tSECONDS")
	for _, t := range s.tests {
		if t.played > 0 {
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%.0f\n", t.pkg, t.name, t.played, len(t.failures), t.spent.Seconds())
		}
		for _, f := range t.failures {
			failures = append(failures, fmt.Sprintf("%s\n      output: %s", f.command(), f.log))
		}
	}
	_, played, failed := s.totals()
	fmt.Fprintf(table, "total\t\t%d\t%d\n", played, failed)
	if err := table.Flush(); err != nil {
		return err
	}
	s.list("Left out:", s.leftOut())
	s.list("Still running at the end, so perhaps hanging:", s.unfinished)
	s.list("Replay the failures. With go test, a seed does not fix the order of goroutines, so raise -count if one passes:", failures)
	switch {
	case failed > 0:
		return fmt.Errorf("%d of %d histories failed", failed, played)
	case played == 0:
		return errors.New("no history was played")
	}
	return nil
}

// leftOut returns a paragraph for each reason why tests or subtests were not played.
func (s *schedule) leftOut() (paragraphs []string) {
	byReason := map[string][]string{}
	for _, t := range s.tests {
		for name, reason := range t.skipped {
			byReason[reason] = append(byReason[reason], t.pkg+" "+name)
		}
		if t.played == 0 && len(t.skipped) == 0 {
			byReason[noTime] = append(byReason[noTime], t.String())
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		slices.Sort(byReason[reason])
		paragraphs = append(paragraphs, reason+"\n      "+strings.Join(byReason[reason], "\n      "))
	}
	return paragraphs
}

func (s *schedule) list(heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(s.out, "\n%s\n", heading)
	}
	for _, line := range lines {
		fmt.Fprintf(s.out, "  %s\n", line)
	}
}
