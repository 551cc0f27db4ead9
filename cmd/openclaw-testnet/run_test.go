package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/openclaw/edge/testnet/tier"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"openclaw-testnet": main})
}

// The scripts of testdata/script are the command's documentation too.
func TestScripts(t *testing.T) {
	tier.Integration(t)
	testscript.Run(t, testscript.Params{Dir: "testdata/script", RequireExplicitExec: true})
}

// An interrupt in the middle of a play ends it at once, and leaves nothing behind.
func TestAnInterruptLeavesNothing(t *testing.T) {
	tier.Integration(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	temp := t.TempDir()
	cmd := exec.CommandContext(t.Context(), self) // under the name that TestMain knows it is the command
	cmd.Args = []string{"openclaw-testnet", "run", "--all", "--report=" + temp + "/report"}
	cmd.Env = append(os.Environ(), "TMPDIR="+temp)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1000)); err != nil { // the name of the first one
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(errs.String(), "interrupted") {
		t.Errorf("ended with %v: %s", err, errs.String())
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
