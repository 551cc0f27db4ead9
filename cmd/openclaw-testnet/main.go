// Command openclaw-testnet is a whole cluster on one machine, to be broken on purpose: by hand
// on a page, or by scenarios.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node"
)

type flags struct {
	Page    pageCmd    `cmd:"" help:"Start a cluster under load, with a web page for injecting faults. This is the default command."`
	Run     runCmd     `cmd:"" help:"Run scenarios in virtual time, check the results and write reports. Exits with status 1 if a check fails."`
	Version versionCmd `cmd:"" help:"Print the version."`
}

type versionCmd struct{}

func (*versionCmd) Run() error {
	fmt.Fprintln(stdout, "openclaw-testnet", node.Version())
	return nil
}

// stdout is where the commands print.
var stdout = cli.NewOutput(os.Stdout)

// exitUsage is for a wrong command line.
const exitUsage = 80

func main() {
	args := cli.Typed(os.Args[1:])
	if len(args) == 0 || strings.HasPrefix(args[0], "-") && args[0] != "-h" && args[0] != "--help" {
		args = append([]string{"page"}, args...)
	}
	program := cli.New("openclaw-testnet", "Run an OpenClaw Edge cluster on this machine and inject faults into it.", &flags{})
	command, err := program.Parse(args)
	switch {
	case errors.Is(err, cli.ErrHelp):
		command.PrintHelp(stdout)
		os.Exit(stdout.ExitCode(0, os.Stderr))
	case err != nil:
		fmt.Fprintln(os.Stderr, "openclaw-testnet: error:", err)
		if looksLikeConfig(args[0]) {
			fmt.Fprintln(os.Stderr, "For a config file, use: openclaw-testnet --config", args[0])
		}
		os.Exit(exitUsage)
	}
	if err := command.Struct.(interface{ Run() error }).Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(stdout.ExitCode(0, os.Stderr))
}
