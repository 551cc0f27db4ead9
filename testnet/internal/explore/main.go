// Explore plays the randomized tests on new seeds, on all cores, until the time is up. bash
// testnet/test.sh explore runs it.
//
//	explore explore [MINUTES [PATTERN]]
//	explore replay SEED PACKAGE TEST
//	explore pairs [PAIRS [PATTERN]]
//
// It finds the tests that get their seeds from package seeds, or those of them whose package or
// name matches the regular expression. Each run is one process with one seed, so that a panic or a
// deadlock ends only that run. All tests get about the same share of the time.
//
// It ends with each test's counts, and lists the tests that lacked a tool or time. It fails if a
// history has failed, or if none was played. A history that hangs fails after 10 minutes, and a
// test stops after 100 failures.
//
// Tests in virtual time are built with an overlay for Go's runtime, under which a seed fixes the
// whole history; see overlay.go. The command replay repeats such a history, and pairs checks that
// two runs of a seed are identical.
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
	defaultPairs    = 200
	usage           = `usage: bash testnet/test.sh explore [MINUTES [PATTERN]]
       bash testnet/test.sh replay SEED PACKAGE TEST
       bash testnet/test.sh pairs [PAIRS [PATTERN]]`
)

type options struct {
	action func(context.Context, options, io.Writer) error
	module string // the directory with go.mod

	duration time.Duration // of explore
	pairs    int           // of pairs
	pattern  *regexp.Regexp
	workers  int

	seed         uint64 // of replay
	pkg, history string
}

func (o options) selects(t *test) bool {
	return o.pattern.MatchString(t.pkg) || o.pattern.MatchString(t.name)
}

func main() {
	o, err := parseArgs(os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v\n%s\n", err, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err = o.action(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Println("FAIL:", err)
		os.Exit(1)
	}
	fmt.Println("PASS")
}

func parseArgs(args []string) (options, error) {
	o := options{module: ".", duration: defaultDuration, pairs: defaultPairs, pattern: regexp.MustCompile(""), workers: runtime.GOMAXPROCS(0)}
	if len(args) == 0 {
		return o, errors.New("the command is missing")
	}
	command, args := args[0], args[1:]
	var parseAmount func(string) error
	switch command {
	case "explore":
		o.action, parseAmount = explore, o.parseMinutes
	case "pairs":
		o.action, parseAmount = comparePairs, o.parsePairs
	case "replay":
		return parseReplay(args)
	default:
		return o, fmt.Errorf("unknown command %q", command)
	}
	if len(args) > 2 {
		return o, errors.New("too many arguments")
	}
	if len(args) > 0 {
		if err := parseAmount(args[0]); err != nil {
			return o, err
		}
	}
	if len(args) > 1 {
		var err error
		if o.pattern, err = regexp.Compile(args[1]); err != nil {
			return o, fmt.Errorf("PATTERN: %w", err)
		}
	}
	return o, nil
}

func (o *options) parseMinutes(text string) error {
	minutes, err := strconv.ParseFloat(text, 64)
	inRange := minutes > 0 && minutes <= maxMinutes
	if err != nil || !inRange {
		return fmt.Errorf("MINUTES is %q; use a number above 0 and up to %d, such as 15 or 0.5", text, maxMinutes)
	}
	o.duration = time.Duration(minutes * float64(time.Minute))
	return nil
}

func (o *options) parsePairs(text string) error {
	pairs, err := strconv.Atoi(text)
	if err != nil || pairs < 1 {
		return fmt.Errorf("PAIRS is %q; use a whole number above 0", text)
	}
	o.pairs = pairs
	return nil
}

// prepare finds the selected tests, and compiles them in the new directory scratch. The caller
// removes that, also after an error.
func prepare(ctx context.Context, module string, out io.Writer, selects func(*test) bool) (tests []*test, scratch string, err error) {
	if tests, err = findTests(ctx, module); err != nil {
		return nil, "", err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return !selects(t) })
	if scratch, err = os.MkdirTemp("", "explore"); err != nil {
		return nil, "", err
	}
	var overlay string
	if slices.ContainsFunc(tests, func(t *test) bool { return t.exact }) {
		overlay, err = writeOverlay(ctx, module, scratch)
	}
	if ctx.Err() != nil {
		return nil, scratch, ctx.Err()
	}
	if err != nil {
		fmt.Fprintf(out, "The overlay does not fit this Go release, so histories will not replay exactly: %v\n", err)
		for _, t := range tests {
			t.exact = false
		}
	}
	return tests, scratch, compile(ctx, tests, scratch, overlay, out)
}

// explore returns an error if a history failed, or if none was played. If ctx ends early, it
// reports the histories up to then.
func explore(ctx context.Context, o options, out io.Writer) error {
	tests, scratch, err := prepare(ctx, o.module, out, o.selects)
	defer os.RemoveAll(scratch)
	if err != nil {
		return err
	}
	if len(tests) == 0 {
		return fmt.Errorf("no test with seeds has a package or a name that matches %q", o.pattern)
	}

	fmt.Fprintf(out, "playing %d tests on %d cores for %v\n", len(tests), o.workers, o.duration)
	ctx, cancel := context.WithTimeout(ctx, o.duration)
	defer cancel()
	s := &schedule{tests: tests, scratch: scratch, out: out}
	s.run(ctx, o.workers)
	return s.report()
}
