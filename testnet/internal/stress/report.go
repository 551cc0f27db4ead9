package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

var (
	verdictLine = regexp.MustCompile(`(?m)^ *--- (PASS|SKIP): (\S+)`)
	messageLine = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*)`)
	statusLine  = regexp.MustCompile(`(?m)^(=== (RUN|PAUSE|CONT) | *--- PASS: ).*\n`)
)

// skipReason reads the output of a successful run. The run counts as skipped unless a test or a
// subtest without subtests has passed.
func skipReason(output string) (reason string, skipped bool) {
	verdicts := verdictLine.FindAllStringSubmatch(output, -1)
	for _, v := range verdicts {
		isChild := func(other []string) bool { return strings.HasPrefix(other[2], v[2]+"/") }
		if v[1] == "PASS" && !slices.ContainsFunc(verdicts, isChild) {
			return "", false
		}
	}
	if messages := messageLine.FindAllStringSubmatch(output, -1); messages != nil {
		return messages[len(messages)-1][1], true
	}
	return "no reason given", true
}

func printResult(out io.Writer, t *test) {
	counts := fmt.Sprintf("%d runs, %d failed", t.runs, t.failures)
	if t.skips > 0 {
		counts += fmt.Sprintf(", %d skipped: %s", t.skips, t.skipReason)
	}
	switch {
	case t.runs == 0: // interrupted
	case t.failures > 0:
		fmt.Fprintf(out, "FAIL  %s %s: %s\n", t.pkg, t.name, counts)
	case t.skips == t.runs:
		fmt.Fprintf(out, "skip  %s %s: %s\n", t.pkg, t.name, t.skipReason)
	default:
		fmt.Fprintf(out, "ok    %s %s: %s\n", t.pkg, t.name, counts)
	}
}

// report prints the first failure of each test, and the totals. It returns an error if a test has
// failed.
func report(base string, tests []*test, out io.Writer) error {
	var passed, skipped int
	var failed []string
	for _, t := range tests {
		switch {
		case t.runs == 0: // interrupted
		case t.failures > 0:
			failed = append(failed, fmt.Sprintf("%s (%d of %d runs)", t.name, t.failures, t.runs))
			fmt.Fprintf(out, "\n== first failure of %s %s\n%s\n", t.pkg, t.name, statusLine.ReplaceAllString(t.failure, ""))
			fmt.Fprintf(out, "repeat it under load:   bash testnet/test.sh stress %.12s '^%s$'\n", base, t.name)
			fmt.Fprintf(out, "repeat it without load: go test -C %s -cpu %d -count %d -run '^%s$'\n\n", t.pkg, t.failedCPU, t.runs, t.name)
		case t.skips == t.runs:
			skipped++
		default:
			passed++
		}
	}
	fmt.Fprintf(out, "tests: %d passed, %d skipped, %d failed\n", passed, skipped, len(failed))
	if len(failed) > 0 {
		return errors.New(strings.Join(failed, ", "))
	}
	return nil
}
