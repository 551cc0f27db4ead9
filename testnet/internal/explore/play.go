package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// runTimeout ends a run that hangs. The test binary then prints its goroutines, and fails.
const runTimeout = 10 * time.Minute

// test is a top-level test that takes seeds.
type test struct {
	pkg    string // as go test takes it, such as ./crdt
	dir    string
	name   string
	exact  bool // it is built with the overlay, and each run plays one history
	binary string

	progress // owned by schedule
}

func (t *test) String() string { return t.pkg + " " + t.name }

// compile builds the test binaries in the directory scratch, those of exact tests with the overlay.
func compile(ctx context.Context, tests []*test, scratch, overlay string, out io.Writer) error {
	binaries := map[string]string{}
	for _, t := range tests {
		build, flag := t.pkg, "-overlay="
		if t.exact {
			build += " with the overlay"
			flag += overlay
		}
		if binaries[build] == "" {
			binaries[build] = filepath.Join(scratch, strconv.Itoa(len(binaries))+".test")
			fmt.Fprintln(out, "compiling", build)
			if _, err := runGo(ctx, t.dir, "test", "-c", "-vet=off", "-ldflags=-w", flag, "-o", binaries[build]); err != nil {
				return fmt.Errorf("compiling %s: %w", build, err)
			}
		}
		t.binary = binaries[build]
	}
	return nil
}

// A run plays some subtests of a test, or all of it, on one seed.
type run struct {
	test     *test
	subtests []string // full names; if there are none, the whole test runs
	seed     uint64
}

// listOnly is the setting with which the subtests of seeds.Run pass without playing anything.
const listOnly = "OPENCLAW_LIST_HISTORIES=1"

// play returns the output of a run, and an error if it has failed. env adds to its environment.
func (r run) play(ctx context.Context, scratch string, env ...string) (string, error) {
	cmd := r.process(ctx, scratch)
	cmd.Env = append(cmd.Env, "OPENCLAW_MODEL_SHRINK=0") // reducing a history is slow, and left to its replay
	cmd.Env = append(cmd.Env, env...)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// process returns the process of a run. Its temporary files are in the directory scratch, so that
// a run which is killed leaves none behind.
func (r run) process(ctx context.Context, scratch string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, r.test.binary, "-test.v", "-test.cpu=1", "-test.timeout="+runTimeout.String(), "-test.run="+r.pattern())
	cmd.Dir = r.test.dir
	cmd.Env = append(os.Environ(), fmt.Sprint("OPENCLAW_SEED=", r.seed), "TMPDIR="+scratch, "OPENCLAW_TIER=full", "TESTNET_NO_SKIPS=")
	if r.test.exact {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1") // from the start, so that the number of cores changes nothing
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must reach it through ctx, or it would look like a failure
	cmd.WaitDelay = time.Second                           // a program that the test has started may hold its output open
	return cmd
}

// pattern returns the argument of -run. It matches a subtest for any seed.
func (r run) pattern() string {
	if len(r.subtests) == 0 {
		return "^" + r.test.name + "$"
	}
	var patterns []string
	for _, name := range r.subtests {
		parent := regexp.QuoteMeta(name[:strings.LastIndex(name, "/")])
		patterns = append(patterns, "^"+strings.ReplaceAll(parent, "/", "$/^")+"$/^seed=")
	}
	return strings.Join(patterns, "|")
}

// command returns a shell command that repeats the run.
func (r run) command() string {
	if !r.test.exact {
		return fmt.Sprintf("OPENCLAW_SEED=%d go test %s -cpu 1 -count 1 -run %s", r.seed, r.test.pkg, quote(r.pattern()))
	}
	history := r.test.name
	if len(r.subtests) > 0 {
		history = seedSuffix.ReplaceAllString(r.subtests[0], "") + "/seed"
	}
	return fmt.Sprintf("bash testnet/test.sh replay %d %s %s", r.seed, r.test.pkg, quote(history))
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

var (
	seedSuffix  = regexp.MustCompile(`/seed=\d+$`) // see seeds.Run
	switchLine  = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\S+)`)
	messageLine = regexp.MustCompile(`^ +\S+\.go:\d+: (.*)`)
	verdictLine = regexp.MustCompile(`^ *--- (PASS|FAIL|SKIP): (\S+)`)
)

// outcome is what the output of go test -v says about the histories of a run. A history is a
// subtest of seeds.Run. In a test that has none, it is the whole run.
type outcome struct {
	passed, failed []string          // subtests of seeds.Run
	anyPassed      bool              // a test without subtests has passed
	skipped        map[string]string // the reasons, by test
}

func parseOutput(output string) outcome {
	o := outcome{skipped: map[string]string{}}
	var current string
	var started []string
	lastMessage := map[string]string{}
	for line := range strings.Lines(output) {
		if m := switchLine.FindStringSubmatch(line); m != nil {
			current = m[1]
			started = append(started, current)
		} else if m := messageLine.FindStringSubmatch(line); m != nil {
			lastMessage[current] = m[1]
		}
		m := verdictLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		verdict, name := m[1], m[2]
		switch isHistory := seedSuffix.MatchString(name); {
		case verdict == "SKIP":
			o.skipped[seedSuffix.ReplaceAllString(name, "")] = lastMessage[name]
		case verdict == "PASS" && isHistory:
			o.passed = append(o.passed, name)
		case verdict == "FAIL" && isHistory:
			o.failed = append(o.failed, name)
		case verdict == "PASS":
			o.anyPassed = o.anyPassed || !slices.ContainsFunc(started, func(s string) bool { return strings.HasPrefix(s, name+"/") })
		}
	}
	return o
}
