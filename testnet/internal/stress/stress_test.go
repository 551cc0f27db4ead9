package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

const header = `package story

import ("os"; "os/exec"; "runtime"; "testing"; "time")

var _, _, _, _, _ = os.Exit, exec.Command, runtime.GC, time.Now, testing.Short
`

// newRepository returns a repository whose branch main has one test, and two modules.
func newRepository(t *testing.T) string {
	tier.Tool(t, "git")
	root := t.TempDir()
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("OPENCLAW_STRESS_SECONDS", "")
	write(t, root, "go.mod", "module story\ngo 1.27\n")
	write(t, root, "nested/go.mod", "module nested\ngo 1.27\n")
	write(t, root, "old_test.go", header+`func TestUnchanged(t *testing.T) { t.Fatal("it has not changed") }`)
	mustGit(t, root, "init", "-b", "main")
	commit(t, root)
	mustGit(t, root, "checkout", "-b", "feature")
	return root
}

func write(t *testing.T, root, name, text string) {
	file := filepath.Join(root, name)
	os.MkdirAll(filepath.Dir(file), 0o755)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func mustGit(t *testing.T, root string, args ...string) {
	if _, err := git(root, args...); err != nil {
		t.Fatal(err)
	}
}

func commit(t *testing.T, root string) {
	mustGit(t, root, "add", ".")
	mustGit(t, root, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-m", "test")
}

// stressBriefly gives each test only the minimum of runs.
func stressBriefly(ctx context.Context, t *testing.T, root string, timeout time.Duration) (string, error) {
	o, err := parseArgs(root, nil)
	if err != nil {
		t.Fatal(err)
	}
	o.budget, o.timeout, o.cores = time.Nanosecond, timeout, 1
	var out strings.Builder
	err = stress(ctx, o, &out)
	return out.String(), err
}

func expectLines(t *testing.T, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern).MatchString(output) {
			t.Errorf("no line matches %q:\n%s", pattern, output)
		}
	}
}

func TestChangedTestsAreRepeatedAndReported(t *testing.T) {
	root := newRepository(t)
	output, err := stressBriefly(t.Context(), t, root, time.Minute)
	if err != nil {
		t.Error(err)
	}
	expectLines(t, output, "no changed Go tests")

	write(t, root, "committed_test.go", header+`func TestCommitted(t *testing.T) {}`)
	commit(t, root)
	write(t, root, "nested/untracked_test.go", header+`
func TestNeedsTwoProcessors(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 { t.Error("the other goroutine was late") }
}
func TestSkips(t *testing.T) { t.Run("all", func(t *testing.T) { t.Skip("no tool") }) }`)
	write(t, root, "tagged_test.go", "//go:build never\n\n"+header+`func TestTagged(t *testing.T) {}`)
	write(t, root, "client/test_client.py", "")
	output, err = stressBriefly(t.Context(), t, root, time.Minute)
	if err == nil {
		t.Error("a failed run is not an error")
	}
	expectLines(t, output,
		"not covered: client/test_client.py", "not covered: tagged_test.go",
		`ok .* TestCommitted: 3 runs, 0 failed$`,
		`skip +./nested TestSkips: no tool$`,
		`FAIL +./nested TestNeedsTwoProcessors: 2 runs, 1 failed$`,
		`.*: the other goroutine was late$`,
		`repeat .* go test -C ./nested -cpu 1 .*TestNeedsTwoProcessors`,
		"tests: 1 passed, 1 skipped, 1 failed$")
}

func TestAHangFailsOnce(t *testing.T) {
	root := newRepository(t)
	write(t, root, "new_test.go", header+`func TestHangs(t *testing.T) { time.Sleep(time.Hour) }`)
	output, _ := stressBriefly(t.Context(), t, root, 100*time.Millisecond)
	expectLines(t, output, "FAIL .* TestHangs: 1 runs, 1 failed$", "panic: test timed out")
}

func TestAnInterruptLeavesNothingBehind(t *testing.T) {
	root := newRepository(t)
	write(t, root, "new_test.go", header+`
func TestStartsAProgram(t *testing.T) { exec.Command("sh", "-c", "exec >pipe; echo; exec sleep 3600").Run() }`)
	pipe := filepath.Join(root, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		file, _ := os.Open(pipe) // returns when the program has started
		defer file.Close()
		interrupt()
		io.Copy(io.Discard, file) // returns when it has ended
	}()
	output, err := stressBriefly(ctx, t, root, time.Hour)
	if err == nil || err.Error() != "interrupted" || strings.Contains(output, "FAIL") {
		t.Fatalf("%v\n%s", err, output)
	}
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the test's program still runs")
	}
	if left, _ := os.ReadDir(os.TempDir()); len(left) > 0 {
		t.Errorf("temporary files are left: %v", left)
	}
}

func TestBadArgumentsAreRejected(t *testing.T) {
	root := newRepository(t)
	for want, args := range map[string][]string{`BASE is "nothing"`: {"nothing"}, `BASE is "--all"`: {"--all"}, "PATTERN": {"main", "("}, "too many": {"a", "b", "c"}} {
		if _, err := parseArgs(root, args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}
