// Package exporter watches a cluster of OpenClaw Edge from outside, and exports for
// Prometheus what no node can know alone: into how many groups the cluster is split, which
// nodes disagree with the others, and which do not answer.
//
//	node  ◀── GET /v1/cluster, /v1/limits ──┐ every --interval, all at once, each at most --timeout
//	node  ◀─────────────────────────────────┤
//	node  ◀─────────────────────────────────┴─ watcher ─▶ judge ─▶ round ◀── GET /metrics
//	           (watch.go)                       (judge.go)        (metrics.go)
//
// A crash is no split: a node that does not answer is in no group. Two nodes are linked if each says
// that it reaches the other; what hangs together is a group. So a single cut link is no split
// either, as long as a third node reaches both.
package exporter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/openclaw/edge/cmd/cli"
)

type flags struct {
	Nodes       []string      `env:"OPENCLAW_EXPORTER_NODES" default:"http://127.0.0.1:8080" placeholder:"URL" help:"HTTP API URLs of all nodes in one cluster (default ${default})."`
	MetricsPort int           `env:"OPENCLAW_EXPORTER_METRICS_PORT" default:"9101" help:"Port that serves /metrics; 0 picks a free port (default ${default})."`
	Host        string        `env:"OPENCLAW_EXPORTER_HOST" default:"127.0.0.1" help:"Host to listen on (default ${default})."`
	Interval    time.Duration `env:"OPENCLAW_EXPORTER_INTERVAL" default:"5s" help:"How often to poll the nodes (default ${default})."`
	Timeout     time.Duration `env:"OPENCLAW_EXPORTER_TIMEOUT" default:"2s" help:"Timeout for polling one node (default ${default})."`
	LogLevel    string        `env:"OPENCLAW_EXPORTER_LOG_LEVEL" default:"info" enum:"debug,info,warn,error" help:"Log level: debug, info, warn or error (default ${default})."`
	LogFormat   string        `env:"OPENCLAW_EXPORTER_LOG_FORMAT" default:"text" enum:"text,json" help:"Log format: text or json (default ${default})."`
}

func (*flags) Help() string {
	return `The exporter polls every node and reports what no single node can see: whether the cluster is partitioned, which nodes
disagree about members or limits, and which nodes are down.`
}

func (*flags) Examples() string {
	return `openclaw-edge exporter --nodes http://edge-1:8080,http://edge-2:8080`
}

// Tokens come from the environment, because other users can see flags. As in the client commands, the API token takes precedence.
const (
	tokenEnv     = "OPENCLAW_API_TOKEN"
	readTokenEnv = "OPENCLAW_READ_TOKEN"
)

// Program describes the flags.
func Program() *cli.Command {
	p := cli.New("openclaw-edge exporter", "Export cluster-wide metrics for Prometheus.", &flags{})
	p.Env = [][2]string{
		{readTokenEnv, "Read token, for nodes that require authentication."},
		{tokenEnv, "API token, sent instead of the read token if it is set."},
	}
	return p
}

// Main does what args say, and returns the exit status.
func Main(args []string) int {
	program := Program()
	switch _, err := program.Parse(args); {
	case errors.Is(err, cli.ErrHelp):
		out := cli.NewOutput(os.Stdout)
		program.PrintHelp(out)
		return out.ExitCode(0, os.Stderr)
	case err != nil:
		fmt.Fprintln(os.Stderr, "openclaw-edge exporter:", err)
		return 2
	}
	w, err := newWatcher(program.Struct.(*flags))
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
		defer stop()
		err = w.run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "openclaw-edge exporter:", err)
		return 1
	}
	return 0
}
