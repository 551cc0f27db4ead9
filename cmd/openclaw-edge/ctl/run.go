package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/openclaw/edge/cmd/cli"
)

// Exit codes, as Program documents them.
const (
	exitFailed = 1 + iota
	exitUsage
	exitRefused
	exitUnhealthy
)

// errRefused ends the program with exitRefused; the answer has been shown.
var errRefused = errors.New("refused")

// errUnhealthy ends the program with exitUnhealthy; the findings have been shown.
var errUnhealthy = errors.New("unhealthy")

// usageError is a mistake on the command line that only the command sees.
type usageError struct{ error }

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	checked := cli.NewOutput(out)
	return checked.ExitCode(runCommand(ctx, args, checked, errs), errs)
}

func runCommand(ctx context.Context, args []string, out, errs io.Writer) int {
	program := Program()
	switch {
	case len(args) == 0:
		args = []string{"--help"}
	case args[0] == CompleteCommand:
		Complete(ctx, out, program, args[1:])
		return 0
	}
	command, err := program.Parse(cli.Typed(args))
	switch {
	case errors.Is(err, cli.ErrHelp):
		command.PrintHelp(out)
		return 0
	case err != nil:
		fmt.Fprintf(errs, "openclaw-edge: %v\nRun \"%s --help\" for usage.\n", err, command.Path())
		return exitUsage
	}
	s, err := newSession(ctx, program.Struct.(*flags), out, errs)
	s.hasDefaultTimeout = command.IsDefault("timeout")
	if err == nil && s.csv && !writesCSV(command.Struct) {
		err = usageError{errors.New("-o csv is only supported by \"usage --all\" and \"plan list\"; use table or json")}
	}
	if err == nil {
		err = command.Struct.(interface{ Run(*session) error }).Run(s)
	}
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errRefused):
		return exitRefused
	case errors.Is(err, errUnhealthy):
		return exitUnhealthy
	case errors.As(err, new(usageError)):
		fmt.Fprintf(errs, "openclaw-edge: %v\n", err)
		return exitUsage
	}
	fmt.Fprintf(errs, "openclaw-edge: %v\n", err)
	return exitFailed
}
