package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// parseReplay takes the arguments that run.command prints.
func parseReplay(args []string) (options, error) {
	if len(args) != 3 {
		return options{}, errors.New("replay takes three arguments; copy the command that explore has printed")
	}
	seed, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return options{}, fmt.Errorf("SEED is %q; use a whole number", args[0])
	}
	return options{action: replay, module: ".", seed: seed, pkg: args[1], history: args[2]}, nil
}

// replay plays one history as explore does, prints its output, and returns an error if it fails.
func replay(ctx context.Context, o options, out io.Writer) error {
	name, _, isSubtest := strings.Cut(o.history, "/")
	tests, scratch, err := prepare(ctx, o.module, out, func(t *test) bool { return t.pkg == o.pkg && t.name == name })
	defer os.RemoveAll(scratch)
	if err != nil {
		return err
	}
	if len(tests) == 0 {
		return fmt.Errorf("%s has no test %s that takes seeds; write a package as in ./testnet/sim", o.pkg, name)
	}
	r := run{test: tests[0], seed: o.seed}
	if isSubtest {
		r.subtests = []string{strings.TrimSuffix(o.history, "/seed") + "/seed"}
	}
	cmd := r.process(ctx, scratch)
	var output strings.Builder
	cmd.Stdout = io.MultiWriter(out, &output)
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		return err
	}
	if result := parseOutput(output.String()); len(result.passed) == 0 && (isSubtest || !result.anyPassed) {
		return fmt.Errorf("%s played no history", o.history)
	}
	return nil
}
