// Explore plays the randomized tests on new seeds, on all cores, until the time is up. bash testnet/test.sh explore runs it.
//
//	explore [MINUTES [PATTERN]]
//
// It finds the tests that get their seeds from package seeds, or those of them whose package or name matches the regular expression. Each run
// is one process with one seed, so that a panic or a deadlock ends only that run. All tests get about the same share of the time.
//
// It ends with each test's counts, and lists the tests that lacked a tool or time. It fails if a history has failed, or if none was played. A history
// that hangs fails after 10 minutes, and a test stops after 100 failures.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const (
	defaultDuration = 10 * time.Minute
	maxMinutes      = 7 * 24 * 60
	usage           = "usage: bash testnet/test.sh explore [MINUTES [PATTERN]]"
)

type options struct {
	module   string // the directory with go.mod
	duration time.Duration
	pattern  *regexp.Regexp
	workers  int
}

func main() {
	o, err := parseArgs(os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v\n%s\n", err, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err = explore(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Println("FAIL:", err)
		os.Exit(1)
	}
	fmt.Println("PASS")
}

func parseArgs(args []string) (options, error) {
	o := options{module: ".", duration: defaultDuration, pattern: regexp.MustCompile(""), workers: runtime.GOMAXPROCS(0)}
	if len(args) > 2 {
		return o, errors.New("too many arguments")
	}
	if len(args) > 0 {
		minutes, err := strconv.ParseFloat(args[0], 64)
		inRange := minutes > 0 && minutes <= maxMinutes
		if err != nil || !inRange {
			return o, fmt.Errorf("MINUTES is %q; use a number above 0 and up to %d, such as 15 or 0.5", args[0], maxMinutes)
		}
		o.duration = time.Duration(minutes * float64(time.Minute))
	}
	if len(args) > 1 {
		var err error
		if o.pattern, err = regexp.Compile(args[1]); err != nil {
			return o, fmt.Errorf("PATTERN: %w", err)
		}
	}
	return o, nil
}

// explore returns an error if a history failed, or if none was played. If ctx ends early, it reports the histories up to then.
func explore(ctx context.Context, o options, out io.Writer) error {
	tests, err := findTests(ctx, o.module)
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return !o.pattern.MatchString(t.pkg) && !o.pattern.MatchString(t.name) })
	if len(tests) == 0 {
		return fmt.Errorf("no test with seeds has a package or a name that matches %q", o.pattern)
	}
	scratch, err := os.MkdirTemp("", "explore")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	if err := compile(ctx, tests, scratch, out); err != nil {
		return err
	}

	fmt.Fprintf(out, "playing %d tests on %d cores for %v\n", len(tests), o.workers, o.duration)
	ctx, cancel := context.WithTimeout(ctx, o.duration)
	defer cancel()
	s := &schedule{tests: tests, scratch: scratch, out: out}
	s.run(ctx, o.workers)
	return s.report()
}
