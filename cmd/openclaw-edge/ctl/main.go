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
// To add a command, write its struct with Help, Examples and Run, as in charge.go, and name it in flags, below. The lists of commands,
// --help, completion and docs/reference/cli.md have it from there. A struct may have commands of its own, as in "plan set": package cli says how.
package ctl

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/openclaw/edge/cmd/cli"
)

type flags struct {
	Addr    string        `env:"OPENCLAW_ADDR" default:"auto" placeholder:"URL|HOST:PORT" help:"Address of the node's HTTP API (default ${default}). \"auto\" is the node at http://127.0.0.1:8080, or else the one in a default data directory. With --data-dir, it is only the node there."`
	Output  string        `short:"o" enum:"table,json,csv" default:"table" placeholder:"table|json" help:"Output format: table, json, or csv for \"usage --all\" and \"plan list\" (default ${default})."`
	Timeout time.Duration `default:"10s" placeholder:"10s" help:"Timeout for each request (default ${default})."`
	DataDir string        `env:"OPENCLAW_DATA_DIR" placeholder:"DIR" help:"The node's data directory, which has its address and operator.token (default: ./openclaw-data or /var/lib/openclaw-edge, for a node on this machine)."`
	Actor   string        `env:"OPENCLAW_ACTOR" placeholder:"NAME" help:"Who is changing or exporting data, for the node's audit log."`
	TLSCA   string        `name:"tls-ca" env:"OPENCLAW_TLS_CA" placeholder:"FILE" help:"CA certificates (PEM) to trust instead of the system's."`
	TLSCert string        `name:"tls-cert" env:"OPENCLAW_TLS_CERT" placeholder:"FILE" help:"Client certificate (PEM) for mutual TLS."`
	TLSKey  string        `name:"tls-key" env:"OPENCLAW_TLS_KEY" placeholder:"FILE" help:"Private key (PEM) of the client certificate."`

	Take    takeCmd    `cmd:"" group:"Use limits" help:"Take tokens from a bucket." requires:"the API token if the node sets api.require_token"`
	Charge  chargeCmd  `cmd:"" help:"Record usage that has already happened." requires:"the API token, if the node has one"`
	Credit  creditCmd  `cmd:"" help:"Forgive some of a key's usage." requires:"the API token, if the node has one"`
	Refund  refundCmd  `cmd:"" help:"Undo a take." requires:"the API token, if the node has one"`
	Reset   resetCmd   `cmd:"" help:"Clear a key's usage and lockout." requires:"the API token, if the node has one"`
	Bucket  bucketCmd  `cmd:"" help:"Show a bucket without consuming tokens." requires:"the read token or the API token, if the node has one"`
	Reserve reserveCmd `cmd:"" help:"Reserve an estimated cost, to be settled later." requires:"the API token, if the node has one"`
	Settle  settleCmd  `cmd:"" help:"Settle a reservation with the actual usage." requires:"the API token, if the node has one"`
	Renew   renewCmd   `cmd:"" help:"Extend the reservation of a long-running request." requires:"the API token, if the node has one"`
	Observe observeCmd `cmd:"" help:"Report the responses in a live access log." requires:"the API token, if the node has one"`

	Plan   planCmd   `cmd:"" group:"Manage customers" help:"Manage plans, blocks and overrides." requires:"the operator token"`
	Usage  usageCmd  `cmd:"" help:"Show or export customer usage." requires:"the read token or the API token, if the node has one"`
	Topup  topupCmd  `cmd:"" help:"Add tokens to a quota until its window ends." requires:"the API token, if the node has one"`
	Topups topupsCmd `cmd:"" help:"List the top-ups of a key." requires:"the read token or the API token, if the node has one"`
	Revoke revokeCmd `cmd:"" help:"Revoke a top-up." requires:"the API token, if the node has one"`
	Erase  eraseCmd  `cmd:"" help:"Delete a customer's data, except for votes." requires:"the operator token"`

	Status  statusCmd  `cmd:"" group:"Monitor" help:"Show what is wrong on any node, and what to do." requires:"the read token or the API token, if the node has one"`
	Limits  limitsCmd  `cmd:"" help:"List the active limits, groups and plans." requires:"the read token or the API token, if the node has one"`
	Members membersCmd `cmd:"" help:"List the cluster members and their state." requires:"the read token or the API token, if the node has one"`
	Denials denialsCmd `cmd:"" help:"List the keys that are denied, and why." requires:"the operator token"`
	Bans    bansCmd    `cmd:"" help:"List who is banned or locked out, and until when." requires:"the operator token"`
	Top     topCmd     `cmd:"" help:"Show the busiest, empty and overdrawn buckets live." requires:"the operator token"`
	Health  healthCmd  `cmd:"" help:"Check whether a node is alive or ready."`
	Ratings ratingsCmd `cmd:"" help:"Show, rank, moderate, import or export ratings." requires:"the read token or the API token, if the node has one"`

	Refill   refillCmd   `cmd:"" group:"Operate a cluster" help:"Pause or resume refill on a node, to test alerts." requires:"the operator token"`
	Failover failoverCmd `cmd:"" help:"Turn a node's backup buckets on or off." requires:"the operator token"`
	Snapshot snapshotCmd `cmd:"" help:"Write a snapshot to storage now." requires:"the operator token"`
	Backup   backupCmd   `cmd:"" help:"Save the cluster's data to a file." requires:"the operator token"`
	Restore  restoreCmd  `cmd:"" help:"Merge a backup into the cluster." requires:"the operator token"`
	Reload   reloadCmd   `cmd:"" help:"Reload a node's config file." requires:"the operator token"`
	Forget   forgetCmd   `cmd:"" help:"Remove a permanently lost node from the cluster." requires:"the operator token"`

	Keygen     keygenCmd     `cmd:"" group:"Set up and run" help:"Generate a gossip encryption key."`
	Explain    explainCmd    `cmd:"" help:"Show which limits and keys apply to a request, and why."`
	Replay     replayCmd     `cmd:"" help:"Show whom limits would deny in access logs."`
	Completion completionCmd `cmd:"" help:"Print a completion script for bash, zsh or fish."`
}

func (*flags) Examples() string {
	return `openclaw-edge take per-user alice
openclaw-edge members --addr edge-2:8080 -o json`
}

// Program describes the commands.
func Program() *cli.Command {
	p := cli.New("openclaw-edge", "Query and operate a node of OpenClaw Edge, a distributed rate limiter.", &flags{})
	p.Compact = true
	p.Env = [][2]string{
		{adminEnv, "Operator token for client commands. If it is not set, they read operator.token from the node's data directory."},
		{apiEnv, "API token, sent by client commands that do not require the operator token."},
		{readEnv, "Read token, sent by read-only client commands if no API token is set."},
	}
	p.ExitCodes = [][2]string{
		{"0", "Success."},
		{strconv.Itoa(exitFailed), "The command failed."},
		{strconv.Itoa(exitUsage), "The command line is invalid."},
		{strconv.Itoa(exitRefused), "A limit denied the take or reserve command. A block, or the reason exceeds_capacity, exits with 1."},
		{strconv.Itoa(exitUnhealthy), "The verdict of the status command is not ok."},
	}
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
