package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// comparison plays each seed twice, and counts the pairs whose runs differ.
type comparison struct {
	tests   []*test
	scratch string

	mu                     sync.Mutex // guards the rest, and the subtests of each test
	out                    io.Writer
	begun, same, different int
}

// comparePairs plays o.pairs pairs, taking the tests in turn. The seeds are the same every time.
// It fails if two runs differ. A history that fails twice in the same way is only printed.
func comparePairs(ctx context.Context, o options, out io.Writer) error {
	tests, scratch, err := prepare(ctx, o.module, out, func(t *test) bool { return t.exact && o.selects(t) })
	defer os.RemoveAll(scratch)
	switch {
	case err != nil:
		return err
	case len(tests) == 0:
		return fmt.Errorf("no test that replays exactly has a package or a name that matches %q", o.pattern)
	case !tests[0].exact && os.Getenv("TESTNET_NO_SKIPS") != "":
		return errors.New("the overlay does not fit; adapt it in testnet/internal/explore/overlay.go")
	case !tests[0].exact:
		fmt.Fprintln(out, "skipped: without the overlay, there is nothing to compare")
		return nil
	}
	c := &comparison{tests: tests, scratch: scratch, out: out}
	var group sync.WaitGroup
	for range o.workers {
		group.Go(func() {
			for n := c.next(); n < o.pairs && ctx.Err() == nil; n = c.next() {
				c.playPair(ctx, n)
			}
		})
	}
	group.Wait()
	fmt.Fprintf(out, "%d of %d pairs are identical\n", c.same, c.same+c.different)
	switch {
	case c.different > 0:
		return errors.New("two runs of a seed differ")
	case c.same == 0:
		return errors.New("no pair was played")
	}
	return nil
}

func (c *comparison) next() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.begun++
	return c.begun - 1
}

// history returns the run of pair n.
func (c *comparison) history(ctx context.Context, n int) run {
	t := c.tests[n%len(c.tests)]
	r := run{test: t, seed: minSeed + uint64(n)}
	c.mu.Lock()
	subtests := t.subtests
	c.mu.Unlock()
	if subtests == nil {
		output, _ := r.play(ctx, c.scratch, listOnly) // a failure shows again in the pair
		subtests = append([]string{}, parseOutput(output).passed...)
		c.mu.Lock()
		t.subtests = subtests
		c.mu.Unlock()
	}
	if len(subtests) > 0 {
		r.subtests = []string{subtests[(n+n/len(c.tests))%len(subtests)]}
	}
	return r
}

func (c *comparison) playPair(ctx context.Context, n int) {
	r := c.history(ctx, n)
	file := filepath.Join(c.scratch, fmt.Sprint("deliveries-", n))
	first := r.trace(ctx, c.scratch, file)
	second := r.trace(ctx, c.scratch, file)
	if ctx.Err() != nil {
		return
	}
	difference := first.difference(second)

	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case difference != "":
		c.different++
		fmt.Fprintf(c.out, "different: %s\n%s", r.command(), difference)
	case len(first.schedules) == 0 && len(first.deliveries) == 0:
		fmt.Fprintln(c.out, "nothing to compare, so it was skipped or ended early:", r.command())
	case first.failed:
		c.same++
		fmt.Fprintln(c.out, "identical, and failed:", r.command())
	default:
		c.same++
		fmt.Fprintf(c.out, "identical in %d deliveries: %s\n", len(first.deliveries), r.command())
	}
}

// A trace is what must be the same in two runs of a seed.
type trace struct {
	deliveries []string // written by package memnet
	schedules  []string // a digest for each bubble, printed by the overlay
	failed     bool
}

var scheduleLine = regexp.MustCompile(`schedule: \d+ turns, digest \w+`)

// trace plays a run, whose deliveries pass through the given file.
func (r run) trace(ctx context.Context, scratch, file string) trace {
	defer os.Remove(file)
	output, err := r.play(ctx, scratch, "OPENCLAW_DELIVERIES="+file)
	deliveries, _ := os.ReadFile(file) // a history without deliveries creates no file
	return trace{
		deliveries: slices.Collect(strings.Lines(string(deliveries))),
		schedules:  scheduleLine.FindAllString(output, -1),
		failed:     err != nil,
	}
}

// difference describes the first difference between two traces. It is empty if there is none.
func (t trace) difference(other trace) string {
	switch {
	case !slices.Equal(t.deliveries, other.deliveries):
		return firstDifference("delivery", t.deliveries, other.deliveries)
	case !slices.Equal(t.schedules, other.schedules):
		return firstDifference("bubble", t.schedules, other.schedules)
	case t.failed != other.failed:
		return "  only one run failed\n"
	}
	return ""
}

func firstDifference(what string, a, b []string) string {
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	at := func(lines []string) string {
		if i == len(lines) {
			return "none"
		}
		return strings.TrimSpace(lines[i])
	}
	return fmt.Sprintf("  %s %d is the first that differs:\n    %s\n    %s\n", what, i+1, at(a), at(b))
}
