package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/internal/keyprobe"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
)

// stdout is where the commands of this package print their results. A node's greeting bypasses it,
// because a node does not fail for lack of one.
var stdout = cli.NewOutput(os.Stdout)

// outputFlag gives a command of this package the -o of the client commands.
type outputFlag struct {
	Output string `short:"o" enum:"table,json" default:"table" placeholder:"table|json" help:"Output format (default ${default})."`
}

func printJSON(v any) error {
	e := json.NewEncoder(stdout)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

func (c *versionCmd) run() error {
	if c.Output == "json" {
		return printJSON(map[string]string{"version": node.Version()})
	}
	fmt.Fprintln(stdout, "openclaw-edge", node.Version())
	return nil
}

// checkReport is the result of check. Text is printed as the check proceeds, and JSON at its end.
type checkReport struct {
	File     string         `json:"file"`
	Valid    bool           `json:"valid"`
	Warnings []string       `json:"warnings"`
	Error    string         `json:"error,omitempty"`
	Config   *configSummary `json:"config,omitempty"`

	Peers map[string]keyprobe.Result `json:"peers,omitempty"` // by address, with --peers

	Preview *api.Preview `json:"preview,omitempty"` // with --against and a running node

	asJSON bool
}

type configSummary struct {
	Limits  int    `json:"limits"`
	Plans   int    `json:"plans"`
	Version uint64 `json:"version"`
}

func (c *checkCmd) run(args []string) error {
	r := checkReport{File: c.File, Warnings: []string{}, asJSON: c.Output == "json"}
	err := r.check(args, c)
	if err == nil && c.Peers {
		err = r.checkPeers(c.File)
	}
	if !r.asJSON {
		return err
	}
	r.Valid = err == nil
	if err != nil {
		r.Error = err.Error()
	}
	return errors.Join(err, printJSON(r))
}

func (r *checkReport) warn(out io.Writer, warning string) {
	r.Warnings = append(r.Warnings, warning)
	r.print(out, warning)
}

func (r *checkReport) print(out io.Writer, line string) {
	if !r.asJSON {
		fmt.Fprintln(out, line)
	}
}
