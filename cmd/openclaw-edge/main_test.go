package main

import (
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/openclaw/edge/testnet/tier"
)

const apiToken = "token-of-the-tests"

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"openclaw-edge": main, "openclawctl": main, "openclaw_exporter": main})
}

// The scripts of testdata/script are the command's documentation too.
func TestScripts(t *testing.T) {
	tier.Integration(t)
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		Deadline:            time.Now().Add(time.Minute), // for a node that starts and should not
	})
}
