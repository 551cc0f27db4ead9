// Command openclaw-edge is a node of OpenClaw Edge: a rate limiter that many regions share.
//
// It puts flags, environment, file and defaults, in this order, onto a config.Config, and runs
// the node until SIGTERM or SIGINT. If the first word is a command of package ctl, or exporter, it does that instead.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/cmd/openclaw-edge/exporter"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/access"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
)

type flags struct {
	Config      string   `env:"OPENCLAW_CONFIG" placeholder:"FILE" help:"Limits and settings (YAML); without one, built-in limits."`
	Node        string   `env:"OPENCLAW_NODE" placeholder:"NAME" help:"Stable name of this node, unique in the cluster (default: the host's)."`
	Region      string   `env:"OPENCLAW_REGION" placeholder:"NAME" help:"Region that this node runs in."`
	HTTP        string   `env:"OPENCLAW_HTTP" help:"Address of the API (default ${default})."`
	GRPC        string   `env:"OPENCLAW_GRPC" help:"Address of gRPC, for Envoy (default ${default})."`
	Redis       string   `env:"OPENCLAW_REDIS" placeholder:"HOST:PORT" help:"Address for clients of Redis, such as 127.0.0.1:6379 (default: off)."`
	MetricsPort int      `env:"OPENCLAW_METRICS_PORT" help:"Port of /metrics, on the host of --http (default ${default})."`
	Gossip      string   `env:"OPENCLAW_GOSSIP" help:"Address of gossip, UDP and TCP (default ${default})."`
	Advertise   string   `env:"OPENCLAW_ADVERTISE" placeholder:"HOST:PORT" help:"Address at which other nodes reach this one, if not --gossip."`
	Join        []string `env:"OPENCLAW_JOIN" placeholder:"HOST:PORT" help:"Nodes of the cluster to join; one that is up is enough."`
	Insecure    bool     `env:"OPENCLAW_INSECURE" help:"Allow --gossip beyond this machine without a key, for networks that no stranger reaches."`
	DataDir     string   `env:"OPENCLAW_DATA_DIR" help:"Directory for what must survive a restart (default ${default})."`
	LogLevel    string   `env:"OPENCLAW_LOG_LEVEL" default:"info" enum:"debug,info,warn,error" help:"debug, info, warn or error (default ${default})."`
	LogFormat   string   `env:"OPENCLAW_LOG_FORMAT" default:"text" enum:"text,json" help:"text or json (default ${default})."`
	LogFile     string   `env:"OPENCLAW_LOG_FILE" placeholder:"FILE" help:"Append the log to this file (default: standard error)."`

	Run     runCmd     `cmd:"" default:"1" help:"Run the node; the default."`
	Check   checkCmd   `cmd:"" help:"Check a config file; exit 1, with line and column, on a mistake."`
	Version versionCmd `cmd:"" help:"Print the version."`
}

type (
	runCmd   struct{}
	checkCmd struct {
		File    string `arg:"" help:"The file to check."`
		Against string `placeholder:"OLD" help:"Also warn of changes since this file that reset or orphan customer data."`
	}
	versionCmd struct{}
)

func main() {
	args := cli.Typed(os.Args[1:])
	switch name, word := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), append(args, "")[0]; {
	case name == "openclaw_exporter":
		os.Exit(exporter.Main(args))
	case word == "exporter":
		os.Exit(exporter.Main(args[1:]))
	case word == ctl.CompleteCommand:
		program := describe()
		program.Commands = append(program.Commands, others()...)
		ctl.Complete(context.Background(), os.Stdout, program, args[1:])
	case name == "openclawctl" || ctl.Knows(word):
		os.Exit(ctl.Main(args))
	default:
		os.Exit(start(args))
	}
}

func describe() *cli.Command {
	d := config.Default()
	return cli.New("openclaw-edge", "A distributed rate limiter: every node answers at once, all of them share one count.",
		&flags{HTTP: d.HTTP, GRPC: d.GRPC, MetricsPort: d.MetricsPort, Gossip: d.Gossip, DataDir: d.DataDir})
}

// others are the commands of the other packages.
func others() []*cli.Command {
	watch := exporter.Program()
	watch.Name, watch.Help = "exporter", "Watch a cluster from outside, for Prometheus."
	return append(ctl.Program().Commands, watch)
}

// start runs the node, or a command of this package, and returns the exit status.
func start(args []string) int {
	program := describe()
	command, err := program.Parse(args)
	switch {
	case errors.Is(err, cli.ErrHelp):
		command.PrintHelp(os.Stdout)
		if command == program {
			fmt.Println("\nCommands that ask and operate a node, and their help with --help:")
			for _, c := range others() {
				fmt.Printf("  %-12s%s\n", c.Name, c.Help)
			}
		}
		return 0
	case err != nil:
		fmt.Fprintln(os.Stderr, "openclaw-edge: error:", err)
		if near := nearest(args); near != "" {
			fmt.Fprintf(os.Stderr, "Did you mean openclaw-edge %s?\n", near)
		}
		if errors.As(err, new(cli.EnvError)) {
			return 1
		}
		return 2
	}
	switch c := command.Struct.(type) {
	case *checkCmd:
		err = check(c.File, c.Against)
	case *versionCmd:
		fmt.Println("openclaw-edge", node.Version())
	default:
		err = run(program.Struct.(*flags))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// nearest is the command of another package that a first word may have been meant for; "": none.
func nearest(args []string) string {
	var names []string
	for _, c := range others() {
		names = append(names, c.Name)
	}
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return ""
	}
	return api.Nearest(args[0], names)
}

// check validates a config file as a starting node does, and compares it with the file against, if that is given.
func check(file, against string) error {
	c, warnings, err := config.Read(file)
	for _, w := range warnings {
		fmt.Fprintln(os.Stderr, w)
	}
	if err == nil {
		err = access.Check(&c)
	}
	if err != nil {
		return err
	}
	verdict := "good"
	if against != "" {
		old, err := config.ReadLimits(against)
		if err != nil {
			return fmt.Errorf("--against: %w", err)
		}
		warnings := config.DataWarnings(old, c.Limits)
		for _, w := range warnings {
			fmt.Printf("%s: warning: %s\n", file, w)
		}
		if len(warnings) > 0 {
			verdict = "valid, with " + ctl.Plural(len(warnings), "warning") + " about customer data"
		}
	}
	limits, plans := 0, map[string]bool{}
	for i := range c.Limits {
		if _, plan, ok := c.Limits[i].OfPlan(); ok {
			plans[plan] = true
		} else {
			limits++
		}
	}
	holds := ctl.Plural(limits, "limit")
	if len(plans) > 0 {
		holds += ", " + ctl.Plural(len(plans), "plan")
	}
	fmt.Printf("%s: %s; %s, version %d\n", file, verdict, holds, c.LimitsVersion)
	return nil
}
