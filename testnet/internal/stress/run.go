package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const minRuns = 3

// processors has the values of -cpu, which the runs of a test use in turn. Each interleaves
// goroutines differently.
var processors = [minRuns]int{2, 1, 8}

// test is a top-level test and its results. During runAll, one goroutine owns it.
type test struct {
	pkg    string // its directory, such as ./crdt
	name   string
	binary string

	runs, failures, skips int
	skipReason            string
	failure               string // the output of the first failed run
	failedCPU             int    // and its value of -cpu
}

type runner struct {
	options
	scratch string   // holds all temporary files, so that a killed run leaves none behind
	env     []string // added for each command
	out     io.Writer
}

// command runs a program in a package's directory, and returns its output. Afterwards it kills
// whatever the program has left running.
func (r *runner) command(ctx context.Context, pkg string, words ...string) (string, error) {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = filepath.Join(r.root, pkg)
	cmd.Env = append(cmd.Environ(), "TMPDIR="+r.scratch, "OPENCLAW_TIER=full", "TESTNET_NO_SKIPS=")
	cmd.Env = append(cmd.Env, r.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // also, Ctrl-C must reach it through ctx, or it would look like a failure
	cmd.WaitDelay = time.Second                           // a program that the test has started may hold its output open
	output, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	if errors.Is(err, exec.ErrWaitDelay) { // the program itself has succeeded
		err = nil
	}
	return string(output), err
}

// compile builds the test binary of each package. If one of them starts nodes as processes, it
// builds those too, or each run would.
func (r *runner) compile(ctx context.Context, tests []*test) error {
	binaries := map[string]string{}
	needsCommands := false
	for _, t := range tests {
		if binaries[t.pkg] == "" {
			binaries[t.pkg] = filepath.Join(r.scratch, strconv.Itoa(len(binaries))+".test")
			fmt.Fprintln(r.out, "compiling", t.pkg)
			if output, err := r.command(ctx, t.pkg, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-o", binaries[t.pkg]); err != nil {
				return fmt.Errorf("compiling %s: %w\n%s", t.pkg, err, output)
			}
			imports, _ := r.command(ctx, t.pkg, "go", "list", "-test", "-deps") // it has just compiled
			needsCommands = needsCommands || strings.Contains(imports, "/testnet/process\n")
		}
		t.binary = binaries[t.pkg]
	}
	if !needsCommands {
		return nil
	}
	fmt.Fprintln(r.out, "compiling ./cmd/...")
	dir := filepath.Join(r.scratch, "bin")
	if output, err := r.command(ctx, ".", "go", "build", "-ldflags=-w", "-o", dir+"/", "./cmd/..."); err != nil {
		return fmt.Errorf("compiling ./cmd/...: %w\n%s", err, output)
	}
	r.env = append(r.env, "TESTNET_BINARIES="+dir) // see testnet/process
	return nil
}

// runAll keeps every core busy, and repeats one test for each core. A test never runs beside
// itself, because go test does not ask that of it.
func (r *runner) runAll(ctx context.Context, tests []*test) {
	ctx, stop := context.WithCancel(ctx)
	var load, workers sync.WaitGroup
	var printing sync.Mutex
	queue := make(chan *test)
	for range r.cores {
		load.Go(func() {
			for ctx.Err() == nil {
			}
		})
		workers.Go(func() {
			for t := range queue {
				r.repeat(ctx, t)
				printing.Lock()
				printResult(r.out, t)
				printing.Unlock()
			}
		})
	}
	for _, t := range tests {
		queue <- t
	}
	close(queue)
	workers.Wait()
	stop()
	load.Wait()
}

// repeat runs a test until its time is up. A test that has failed gets no minimum of runs, so a
// hang costs only one timeout.
func (r *runner) repeat(ctx context.Context, t *test) {
	for start := time.Now(); time.Since(start) < r.budget || (t.runs < minRuns && t.failures == 0); {
		cpu := processors[t.runs%len(processors)]
		output, err := r.runOnce(ctx, t, cpu)
		if ctx.Err() != nil {
			return
		}
		t.runs++
		if err != nil {
			t.failures++
			t.failure = cmp.Or(t.failure, output+err.Error())
			t.failedCPU = cmp.Or(t.failedCPU, cpu)
		} else if reason, skipped := skipReason(output); skipped {
			t.skips++
			t.skipReason = reason
		}
		if t.skips == minRuns && t.runs == minRuns {
			return
		}
	}
}

func (r *runner) runOnce(ctx context.Context, t *test, cpu int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout+time.Minute) // -test.timeout prints the goroutines, but does not cover TestMain
	defer cancel()
	return r.command(ctx, t.pkg, t.binary, "-test.v", "-test.paniconexit0", fmt.Sprint("-test.cpu=", cpu),
		"-test.timeout="+r.timeout.String(), "-test.run=^"+t.name+"$")
}
