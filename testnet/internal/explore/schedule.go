package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	progressEvery = 15 * time.Second
	maxFailures   = 100 // of one test, which then stops. A broken test could otherwise fill the disk with logs.

	// surcharge is added to the time of each history. Tests whose histories take milliseconds would
	// otherwise get a quarter of all time.
	surcharge = 250 * time.Millisecond

	// Smaller seeds are left to the fixed lists. Larger ones would be hard to read, and overflow
	// the arithmetic of some tests.
	minSeed, maxSeed = 1_000_000, 1_000_000_000
)

// progress is what has been played of one test.
type progress struct {
	subtests []string // those of seeds.Run, once a run has shown them. Later runs leave out the rest of the test, which has no seed.
	spent    time.Duration
	running  int
	runs     int // that have begun since the subtests are known
	played   int
	failures []failure
	skipped  map[string]string // see outcome
	retired  bool              // it gets no further runs
}

type failure struct {
	run
	log string // the file with the output
}

// schedule shares the workers among the tests.
type schedule struct {
	scratch string

	mu         sync.Mutex // guards the rest, and the progress of each test
	tests      []*test
	out        io.Writer
	logs       string   // the directory for the output of failed runs, created by the first one
	unfinished []string // the runs that were still going at the end, and may have hung
}

// run returns when ctx ends, or when no test is left to play.
func (s *schedule) run(ctx context.Context, workers int) {
	var group sync.WaitGroup
	for range workers {
		group.Go(func() { s.work(ctx) })
	}
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	began := time.Now()
	for ticks := time.Tick(progressEvery); ; {
		select {
		case <-done:
			return
		case <-ticks:
			s.showProgress(time.Since(began))
		}
	}
}

func (s *schedule) work(ctx context.Context) {
	for ctx.Err() == nil {
		r, ok := s.next()
		if !ok {
			return
		}
		began := time.Now()
		var env []string
		isListing := r.test.exact && r.subtests == nil
		if isListing {
			env = append(env, listOnly)
		}
		output, err := r.play(ctx, s.scratch, env...)
		if err != nil && ctx.Err() != nil {
			s.abandon(r, time.Since(began))
			return
		}
		if subtests := parseOutput(output).passed; isListing && len(subtests) > 0 {
			s.setSubtests(r.test, subtests)
			continue
		}
		s.record(r, output, err, time.Since(began))
	}
}

// next returns a run of the test that has had the least time. Tests that are running come last,
// because their time is not known yet. Ties are broken at random, so that short explorations do not
// all leave out the same tests.
func (s *schedule) next() (r run, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var best *test
	for _, i := range rand.Perm(len(s.tests)) {
		if t := s.tests[i]; !t.retired && (best == nil || t.precedes(best)) {
			best = t
		}
	}
	if best == nil {
		return r, false
	}
	best.running++
	r = run{test: best, subtests: best.subtests, seed: minSeed + rand.Uint64N(maxSeed-minSeed)}
	if best.exact && len(best.subtests) > 0 {
		r.subtests = []string{best.subtests[best.runs%len(best.subtests)]}
		best.runs++
	}
	return r, true
}

// setSubtests ends a run that has only listed the histories of a test. They are shuffled, so that
// short explorations do not all play the same ones.
func (s *schedule) setSubtests(t *test, subtests []string) {
	rand.Shuffle(len(subtests), func(i, j int) { subtests[i], subtests[j] = subtests[j], subtests[i] })
	s.mu.Lock()
	defer s.mu.Unlock()
	t.running--
	t.subtests = subtests
}

func (t *test) precedes(other *test) bool {
	if t.running != other.running {
		return t.running < other.running
	}
	return t.charged() < other.charged()
}

func (t *test) charged() time.Duration { return t.spent + time.Duration(t.played)*surcharge }

func (s *schedule) abandon(r run, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.test.spent += took
	if took > time.Minute {
		s.unfinished = append(s.unfinished, fmt.Sprintf("%s   # ran for %v", r.command(), took.Round(time.Second)))
	}
}

// record counts the histories of a run that has ended with the given output and error.
func (s *schedule) record(r run, output string, err error, took time.Duration) {
	o := parseOutput(output)
	histories := slices.Concat(o.passed, o.failed)
	played := len(histories)
	var failed []run
	for _, name := range o.failed {
		failed = append(failed, run{test: r.test, subtests: []string{name}, seed: r.seed})
	}
	switch {
	case err != nil && len(failed) == 0: // a panic, a timeout, or a failure outside seeds.Run
		failed = append(failed, r)
		played++
	case played == 0 && o.anyPassed:
		played++
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	t := r.test
	t.running--
	t.spent += took
	t.played += played
	if t.skipped == nil {
		t.skipped = map[string]string{}
	}
	maps.Copy(t.skipped, o.skipped)
	if err == nil && t.subtests == nil { // a failure may have kept some subtests from starting
		t.subtests = histories
	}
	for _, f := range failed {
		t.failures = append(t.failures, failure{f, s.saveLog(r, fmt.Sprintf("%s%v\n", output, err))})
		fmt.Fprintln(s.out, "failed:", f.command())
	}
	hasUntried := t.exact && t.runs < len(t.subtests)
	t.retired = t.played == 0 && !hasUntried || len(t.failures) >= maxFailures
}

// saveLog keeps the output of a failed run, because a failure that depends on the order of
// goroutines may be hard to repeat. It returns the file's name, or the reason why there is none.
func (s *schedule) saveLog(r run, output string) string {
	var err error
	if s.logs == "" {
		s.logs, err = os.MkdirTemp("", "openclaw-explore-")
	}
	name := filepath.Join(s.logs, fmt.Sprintf("%s-%d.log", r.test.name, r.seed))
	if err == nil {
		err = os.WriteFile(name, []byte(output), 0o644)
	}
	if err != nil {
		return "not saved: " + err.Error()
	}
	return name
}
