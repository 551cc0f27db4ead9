// Package ctl is the operator's hand: it takes, looks, watches and operates through the
// HTTP API of one node.
//
//	command line ─▶ flags (main.go) ─▶ a command's Run ─▶ session.ask (session.go) ─▶ node
//	                                         │
//	                    stdout ◀─ a table, or with -o json the node's own answer (show.go)
//
// Mistakes are answered with what to do (advice.go): which address was asked, which token is
// wanted, which limits there are.
//
// To add a command, write its struct with Help and Run, as in charge.go, and name it in flags, below. The lists of commands,
// --help and completion have it from there. A struct may have commands of its own, as in "plan set": package cli says how.
package ctl

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/openclaw/edge/cmd/cli"
)

type flags struct {
	Addr    string        `env:"OPENCLAW_ADDR" default:"http://127.0.0.1:8080" placeholder:"URL|HOST:PORT" help:"Node to ask (default ${default})."`
	Output  string        `short:"o" enum:"table,json,csv" default:"table" placeholder:"table|json" help:"table, or json for the node's own answer (default ${default}). usage --all also has csv."`
	Timeout time.Duration `default:"10s" placeholder:"10s" help:"Longest wait for one answer (default ${default})."`
	DataDir string        `env:"OPENCLAW_DATA_DIR" placeholder:"DIR" help:"Data directory of the node: its operator.token lets us operate it (default: ./openclaw-data and /var/lib/openclaw-edge, for a node on this machine)."`
	TLSCA   string        `name:"tls-ca" env:"OPENCLAW_TLS_CA" placeholder:"FILE" help:"CA certificates (PEM) to trust for https, instead of the system's."`
	TLSCert string        `name:"tls-cert" env:"OPENCLAW_TLS_CERT" placeholder:"FILE" help:"Client certificate (PEM), if the node asks for one."`
	TLSKey  string        `name:"tls-key" env:"OPENCLAW_TLS_KEY" placeholder:"FILE" help:"Its key (PEM)."`

	Take   takeCmd   `cmd:"" help:"Take tokens; exit 3 if refused. --watch: one take a second."`
	Charge chargeCmd `cmd:"" help:"Count tokens that were used already."`
	Credit creditCmd `cmd:"" help:"Give tokens back."`
	Bucket bucketCmd `cmd:"" help:"Look at a bucket without taking."`

	Reserve reserveCmd `cmd:"" help:"Take an estimate, to be settled later; exit 3 if refused."`
	Settle  settleCmd  `cmd:"" help:"Replace a reservation's estimate by what was used."`
	Renew   renewCmd   `cmd:"" help:"Keep the reservation of a long call alive."`

	Plan   planCmd   `cmd:"" help:"Who has which plan, and who is blocked."`
	Usage  usageCmd  `cmd:"" help:"What a customer has used. --all: every customer."`
	Topup  topupCmd  `cmd:"" help:"Let a key use more of a quota, until its window ends."`
	Revoke revokeCmd `cmd:"" help:"Take back a top-up."`
	Erase  eraseCmd  `cmd:"" help:"Delete all data about a customer."`

	Limits  limitsCmd  `cmd:"" help:"The limits in force."`
	Members membersCmd `cmd:"" help:"The cluster as this node sees it."`
	Top     topCmd     `cmd:"" help:"Live view of the busiest keys, empty keys and debts."`
	Health  healthCmd  `cmd:"" help:"Whether the node is alive. --ready: fit for traffic."`
	Ratings ratingsCmd `cmd:"" help:"A subject's rating, or with --top the ranking."`

	Refill   refillCmd   `cmd:"" help:"Pause or resume the refill of this node, to test the alerts."`
	Failover failoverCmd `cmd:"" help:"Let the backup buckets of this node serve, for an hour at most."`
	Snapshot snapshotCmd `cmd:"" help:"Store everything now."`
	Backup   backupCmd   `cmd:"" help:"Save usage, plans and top-ups to a file."`
	Restore  restoreCmd  `cmd:"" help:"Merge a backup into the cluster."`
	Reload   reloadCmd   `cmd:"" help:"Read the node's config file again."`
	Forget   forgetCmd   `cmd:"" help:"Take a node that is gone for good out of the cluster."`

	Keygen     keygenCmd     `cmd:"" help:"Make a key for encrypted gossip."`
	Completion completionCmd `cmd:"" help:"Print a completion script for bash, zsh or fish."`
}

const description = `Asks and operates one node of OpenClaw Edge, a rate limiter that many regions share.

  openclaw-edge take per-user alice             spend a token of alice's bucket
  openclaw-edge limits                          which limits there are
  openclaw-edge top                             which keys are busy, which are empty
  openclaw-edge members --addr edge-2:8080      ask another node
  openclaw-edge bucket per-user alice -o json   for scripts

A bucket is one LIMIT ("per-user") applied to one KEY ("alice"). top, refill, failover, snapshot,
backup, restore, reload, forget, plan, revoke, erase, usage --all and ratings --remove are for operators.
On the node's own machine they find its token in its data directory. From elsewhere, put the token into the
environment variable OPENCLAW_ADMIN_TOKEN. All other commands send OPENCLAW_API_TOKEN, if it is set. For
those that only look, OPENCLAW_READ_TOKEN will do.

Exit status: 0 done, 1 failed, 2 wrong command line, 3 take refused.`

// Program describes the commands.
func Program() *cli.Command {
	p := cli.New("openclaw-edge", description, &flags{})
	p.Compact = true
	return p
}

// Main does what args say, and returns the exit status.
func Main(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return run(ctx, args, os.Stdout, os.Stderr)
}

// Knows tells whether this word is one of the commands.
func Knows(word string) bool {
	return slices.ContainsFunc(Program().Commands, func(c *cli.Command) bool { return c.Name == word })
}
