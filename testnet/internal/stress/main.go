// Stress runs the Go tests that were added or changed since a commit, many times and while all
// cores are busy, to find those that depend on timing. bash testnet/test.sh stress runs it in the
// repository's root.
//
//	stress [BASE [PATTERN]]
//
// It compares the working tree with the merge base of HEAD and BASE, which defaults to the main
// branch. PATTERN is a regular expression that keeps only the tests whose package or name matches.
// OPENCLAW_STRESS_SECONDS sets the time for each test.
//
// By default, each changed test is repeated for 20 s, and at least three times. A change to a
// helper in the package's _test.go files counts too, but one to another package or to testdata does
// not.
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
	defaultBudget = 20 * time.Second // of each test
	defaultTotal  = 10 * time.Minute // many tests share this instead
	maxSeconds    = 24 * 60 * 60
	usage         = "usage: [OPENCLAW_STRESS_SECONDS=N] bash testnet/test.sh stress [BASE [PATTERN]]"
)

type options struct {
	root    string // of the repository
	base    string // a commit's hash
	pattern *regexp.Regexp
	budget  time.Duration // of each test; 0: the default
	timeout time.Duration // of each run
	cores   int
}

func main() {
	o, err := parseArgs(".", os.Args[1:])
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v\n%s\n", err, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err = stress(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Println("FAIL:", err)
		os.Exit(1)
	}
}

func parseArgs(root string, args []string) (o options, err error) {
	o = options{root: root, timeout: 10 * time.Minute, cores: runtime.GOMAXPROCS(0)}
	if len(args) > 2 {
		return o, errors.New("too many arguments")
	}
	args = append(slices.Clone(args), "", "")
	if o.pattern, err = regexp.Compile(args[1]); err != nil {
		return o, fmt.Errorf("PATTERN: %w", err)
	}
	if text := os.Getenv("OPENCLAW_STRESS_SECONDS"); text != "" {
		seconds, err := strconv.Atoi(text)
		if err != nil || seconds < 1 || seconds > maxSeconds {
			return o, fmt.Errorf("OPENCLAW_STRESS_SECONDS is %q; use a whole number from 1 to %d", text, maxSeconds)
		}
		o.budget = time.Duration(seconds) * time.Second
	}
	o.base, err = mergeBase(root, args[0])
	return o, err
}

// stress returns an error if a run has failed. If ctx ends early, it reports the runs up to then,
// and returns an error too.
func stress(ctx context.Context, o options, out io.Writer) error {
	tests, uncovered, err := findTests(o.root, o.base)
	if err != nil {
		return err
	}
	for _, file := range uncovered {
		fmt.Fprintln(out, "not covered:", file)
	}
	if len(tests) == 0 {
		fmt.Fprintf(out, "no changed Go tests since %.8s\n", o.base)
		return nil
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return !o.pattern.MatchString(t.pkg) && !o.pattern.MatchString(t.name) })
	if len(tests) == 0 {
		return fmt.Errorf("no changed test has a package or a name that matches %q", o.pattern)
	}
	if o.budget == 0 {
		o.budget = min(defaultBudget, defaultTotal*time.Duration(o.cores)/time.Duration(len(tests)))
	}
	fmt.Fprintf(out, "changed tests since %.8s: %d; each runs for %v, and at least %d times\n", o.base, len(tests), o.budget.Round(time.Second), minRuns)

	scratch, err := os.MkdirTemp("", "stress")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	r := &runner{options: o, scratch: scratch, out: out}
	err = r.compile(ctx, tests)
	if err == nil {
		r.runAll(ctx, tests)
		err = report(o.base, tests, out)
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return err
}
