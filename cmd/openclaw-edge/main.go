// Command openclaw-edge is a node of OpenClaw Edge: a rate limiter that many regions share.
//
// It puts flags, environment, file and defaults, in this order, onto a config.Config, and runs
// the node until SIGTERM or SIGINT. If the first word is a command of package ctl, or exporter, it does that instead.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/cmd/openclaw-edge/exporter"
	"github.com/openclaw/edge/node/config"
)

type flags struct {
	Config      string   `env:"OPENCLAW_CONFIG" placeholder:"FILE" help:"YAML config file (default: built-in limits)."`
	Node        string   `env:"OPENCLAW_NODE" placeholder:"NAME" help:"Node name; must be unique in the cluster and stable across restarts (default: the host name)."`
	Region      string   `env:"OPENCLAW_REGION" placeholder:"NAME" help:"Region that this node runs in."`
	HTTP        string   `env:"OPENCLAW_HTTP" help:"Listen address of the HTTP API (default ${default})."`
	HTTPSocket  string   `name:"http-socket" env:"OPENCLAW_HTTP_SOCKET" placeholder:"PATH" help:"Unix socket that also serves the HTTP API, without TLS (default: off)."`
	SocketMode  string   `name:"http-socket-mode" env:"OPENCLAW_HTTP_SOCKET_MODE" help:"Permissions of --http-socket, in octal (default ${default})."`
	GRPC        string   `env:"OPENCLAW_GRPC" help:"Listen address of the gRPC service for Envoy (default ${default})."`
	Redis       string   `env:"OPENCLAW_REDIS" placeholder:"HOST:PORT" help:"Listen address for Redis clients, such as 127.0.0.1:6379 (default: off)."`
	MetricsPort int      `env:"OPENCLAW_METRICS_PORT" help:"Port that serves /metrics, on the same host as --http (default ${default})."`
	Gossip      string   `env:"OPENCLAW_GOSSIP" help:"Listen address for gossip, on UDP and TCP (default ${default})."`
	Advertise   string   `env:"OPENCLAW_ADVERTISE" placeholder:"HOST:PORT" help:"Gossip address that other nodes connect to, if it differs from --gossip."`
	Join        []string `env:"OPENCLAW_JOIN" placeholder:"HOST:PORT" help:"Gossip addresses of nodes to join. List every node: one is enough to join, but strict limits rely on the full list."`
	Voters      int      `env:"OPENCLAW_VOTERS" placeholder:"N" help:"Number of voting nodes that the cluster is meant to have, in all regions. Overrides gossip.voters, also after a reload (default: the length of a join list of 3 or more)."`
	Insecure    bool     `env:"OPENCLAW_INSECURE" help:"Allow unencrypted gossip on a non-loopback address. Use only on trusted networks."`
	DataDir     string   `env:"OPENCLAW_DATA_DIR" help:"Directory for state that survives a restart (default ${default}). With --config, later starts find the first one from any working directory."`
	MaxMemory   string   `env:"OPENCLAW_MAX_MEMORY" placeholder:"SIZE" default:"auto" help:"Memory to stay below, by closing the limits that fill it: a size such as 512MiB, auto to follow the limit of the container, unit or machine, or off (default ${default})."`
	LogLevel    string   `env:"OPENCLAW_LOG_LEVEL" default:"info" enum:"debug,info,warn,error" help:"Log level: debug, info, warn or error (default ${default})."`
	LogFormat   string   `env:"OPENCLAW_LOG_FORMAT" default:"text" enum:"text,json" help:"Log format: text or json (default ${default})."`
	LogFile     string   `env:"OPENCLAW_LOG_FILE" placeholder:"FILE" help:"Append the log to this file, which is opened again after a rotation (default: standard error)."`

	Run     runCmd     `cmd:"" default:"1" group:"Set up and run" help:"Run a node. This is the default command."`
	Init    initCmd    `cmd:"" help:"Generate the files of a production cluster."`
	Check   checkCmd   `cmd:"" help:"Validate a config file."`
	Convert convertCmd `cmd:"" help:"Convert the config of another rate limiter."`
	Schema  schemaCmd  `cmd:"" help:"Print the JSON Schema of the config file."`
	Webhook webhookCmd `cmd:"" help:"Test the receiver of usage webhooks."`
	Alerts  alertsCmd  `cmd:"" help:"Test the path from Alertmanager to the person on call."`
	Version versionCmd `cmd:"" help:"Print the version."`

	hasDefaultDataDir bool
}

func (*flags) Help() string {
	return `Without a command, openclaw-edge runs a node, configured by the flags below. Most other commands are clients: they send
a request to the node at --addr, which is the one on this machine by default.

The manual is at https://github.com/openclaw/edge/tree/main/cmd/openclaw-edge/docs and, if you have installed a package, starts at
/usr/share/doc/openclaw-edge/cmd/openclaw-edge/docs/README.md`
}

func (*flags) Examples() string {
	return `openclaw-edge --config edge.yaml
openclaw-edge take per-user alice
openclaw-edge members --addr edge-2:8080 -o json`
}

type runCmd struct{}

func (*runCmd) Help() string {
	return `The node runs until it receives SIGTERM or SIGINT. Flags take precedence over environment variables, which take precedence over
the config file.`
}

func (*runCmd) Examples() string {
	return `# Run a single node with the built-in limits.
openclaw-edge run

# Join a cluster. The config file must name a gossip key.
openclaw-edge run --config edge.yaml --gossip 10.0.0.2:7946 --join 10.0.0.1:7946 --voters 3`
}

type checkCmd struct {
	File    string `arg:"" or:"config" help:"Config file to validate (default: that of --config)."`
	Strict  bool   `help:"Has no effect: every invalid or empty value is an error."`
	Against string `placeholder:"OLD" help:"Show the effect of the edit. OLD is an earlier config file, or a running node: a URL, HOST:PORT, or auto for the one on this machine."`
	Peers   bool   `help:"Also connect to each address in gossip.join, and say whether it accepts the file's gossip keys. That does not change the exit code."`
	Timeout string `placeholder:"10s" help:"Timeout for the node of --against (default: as long as it answers health checks)."`
	TLSCA   string `name:"tls-ca" placeholder:"FILE" help:"CA certificates (PEM) to trust for the node of --against (default: OPENCLAW_TLS_CA)."`
	TLSCert string `name:"tls-cert" placeholder:"FILE" help:"Client certificate (PEM) for that node (default: OPENCLAW_TLS_CERT)."`
	TLSKey  string `name:"tls-key" placeholder:"FILE" help:"Private key (PEM) of the client certificate (default: OPENCLAW_TLS_KEY)."`
	outputFlag
}

func (*checkCmd) Help() string {
	return `Errors are reported with their line and column, and the exit code is 1. Warnings do not change the exit code.
The check fails whenever the start would, so give it the node's flags and environment variables, and the files that the config
refers to. Variables may be in the file "environment" beside the config. It binds no port and resolves no name. Of the paths
in flags, it reads only the data directory, which must not belong to another cluster.

With --against and a running node, it lists for each limit what changes, how many keys keep or lose their usage, credits and plans,
and how many active keys would be denied at once. It fails if the cluster would reject the file. That changes nothing, and needs the
operator token, from OPENCLAW_ADMIN_TOKEN or --data-dir. With an earlier file, it only warns of what customers may notice.`
}

func (*checkCmd) Examples() string {
	return `openclaw-edge check edge.yaml
openclaw-edge check new.yaml --against edge.yaml
openclaw-edge check new.yaml --against https://edge-1.example:8080 --tls-ca ca.pem

# Print "file", "valid", "warnings", either "error" or "config", and a node's "preview".
openclaw-edge check edge.yaml -o json`
}

type schemaCmd struct{}

func (*schemaCmd) Help() string {
	return `Editors use the schema to complete and validate a config file. If your editor uses the YAML language server, save the schema next
to the config file and start that file with this line:

    # yaml-language-server: $schema=edge.schema.json`
}

func (*schemaCmd) Examples() string { return `openclaw-edge schema > edge.schema.json` }

type versionCmd struct{ outputFlag }

func (*versionCmd) Examples() string { return `openclaw-edge version` }

func main() {
	args := cli.Typed(os.Args[1:])
	switch name, word := strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), append(args, "")[0]; {
	case name == "openclaw_exporter":
		os.Exit(exporter.Main(args))
	case word == "exporter":
		os.Exit(exporter.Main(args[1:]))
	case word == ctl.CompleteCommand:
		ctl.Complete(context.Background(), stdout, overview(), args[1:])
		os.Exit(stdout.ExitCode(0, os.Stderr))
	case name == "openclawctl" || ctl.Knows(word):
		os.Exit(ctl.Main(args))
	default:
		os.Exit(stdout.ExitCode(start(args), os.Stderr))
	}
}

func describe() *cli.Command {
	d := config.Default()
	program := cli.New("openclaw-edge", "OpenClaw Edge is a distributed rate limiter.",
		&flags{HTTP: d.HTTP, SocketMode: fmt.Sprintf("%#o", d.HTTPSocketMode), GRPC: d.GRPC, MetricsPort: d.MetricsPort, Gossip: d.Gossip, DataDir: d.DataDir})
	program.Compact = true
	return program
}

// others are the commands of the other packages.
func others() []*cli.Command {
	watch := exporter.Program()
	watch.Name, watch.Group = "exporter", "Monitor"
	return append(ctl.Program().Commands, watch)
}

// overview is the program with the commands of all packages, for help and completion. Each package parses its own.
func overview() *cli.Command {
	program, client := describe(), ctl.Program()
	program.Commands = append(program.Commands, others()...)
	program.Env, program.ExitCodes = client.Env, client.ExitCodes
	return program
}

// start runs the node, or a command of this package, and returns the exit status.
func start(args []string) int {
	program := describe()
	command, err := program.Parse(args)
	switch {
	case errors.Is(err, cli.ErrHelp):
		if command == program {
			command = overview()
		} else if _, isInit := command.Struct.(*initCmd); isInit { // it rejects most inherited flags, so list its own first
			program.Flags, command.Flags = command.Flags, program.Flags
		}
		command.PrintHelp(stdout)
		return 0
	case err != nil:
		fmt.Fprintln(os.Stderr, "openclaw-edge: error:", err)
		fmt.Fprintln(os.Stderr, hint(command, args, err))
		if errors.As(err, new(cli.EnvError)) {
			return 1
		}
		return 2
	}
	switch c := command.Struct.(type) {
	case *checkCmd:
		err = c.run(args)
	case *initCmd:
		err = c.run(program, args)
	case *convertCmd:
		err = c.run()
	case *schemaCmd:
		_, err = stdout.Write(config.JSONSchema())
	case *webhookTestCmd:
		err = testWebhook(cmp.Or(c.File, program.Struct.(*flags).Config))
	case *alertsTestCmd:
		err = c.run()
	case *versionCmd:
		err = c.run()
	default:
		err = run(flagsOf(program))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// check validates a config file and the node's flags in args as a starting node does. It compares the file with --against, if that is given.
func (r *checkReport) check(args []string, command *checkCmd) error {
	file := command.File
	f, err := flagsBeside(file, args)
	if err != nil {
		return err
	}
	c, warnings, err := f.config()
	if lasting := f.lastingDataDir(); lasting != nil {
		var notFound error
		c.DataDir, notFound = lasting.Find()
		err = errors.Join(err, notFound)
	}
	if err == nil { // otherwise the cluster's name may be unknown
		err = c.CheckDataDir()
	}
	for _, w := range misspelledVariables(os.Environ(), file) {
		r.warn(os.Stderr, "warning: "+w)
	}
	for _, w := range warnings {
		r.warn(os.Stderr, w)
	}
	if err == nil {
		err = r.warnIfServiceCannotRead(file)
	}
	if err != nil {
		return err
	}
	verdict := "valid"
	if command.Against != "" {
		warnings, err := r.compare(command, f, &c)
		if err != nil {
			return err
		}
		if warnings > 0 {
			verdict = "valid, with " + ctl.Plural(warnings, "warning") + " about customer data"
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
	r.Config = &configSummary{Limits: limits, Plans: len(plans), Version: c.LimitsVersion}
	r.print(stdout, fmt.Sprintf("%s: %s; %s, version %d", file, verdict, holds, c.LimitsVersion))
	return nil
}
