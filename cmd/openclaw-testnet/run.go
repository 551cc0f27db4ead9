package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/openclaw/edge/cmd/openclaw-testnet/internal/cost"
	"github.com/openclaw/edge/testnet/scenario"
)

// runCmd plays scenarios, one after the other, in virtual time.
type runCmd struct {
	Scenarios     []string      `arg:"" optional:"" name:"scenario" help:"Scenario names from --list, or paths of .txt scenario files."`
	All           bool          `help:"Run all built-in scenarios."`
	Config        string        `placeholder:"FILE" help:"Instead of scenarios, measure what faults cost the limits of this config file."`
	FaultDuration time.Duration `name:"fault-duration" default:"10m" placeholder:"TIME" help:"With --config, how long the partition and the lost region last, from 10s to 2h (default ${default})."`
	List          bool          `help:"List the built-in scenarios with a short description of each."`
	Report        string        `default:"openclaw-report" placeholder:"DIR" help:"Directory for the reports, NAME.html (default ${default})."`
	Seed          uint64        `default:"1" help:"Random seed for the load and the simulated network (default ${default})."`
}

// defaultFaultDuration is the default of --fault-duration: enough time for an alert and a response.
const defaultFaultDuration = 10 * time.Minute

// Run plays and judges. It does not return after a play: package testing ends the process.
func (c *runCmd) Run() error {
	if c.List {
		return list(stdout)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if c.Config != "" {
		inVirtualTime(func(bubble func(func())) error { return c.measure(ctx, stdout, bubble) })
		return nil
	}
	if c.FaultDuration != defaultFaultDuration {
		return errors.New("run: --fault-duration needs --config, because scenarios have their own times")
	}
	scenarios, err := c.pick()
	if err != nil {
		return err
	}
	inVirtualTime(func(bubble func(func())) error { return c.playAll(ctx, stdout, scenarios, bubble) })
	return nil
}

// measure reports what faults cost the limits of the user's file. No figure makes it fail.
func (c *runCmd) measure(ctx context.Context, out io.Writer, bubble func(func())) error {
	if c.All || len(c.Scenarios) > 0 {
		return errors.New("run: --config cannot be combined with scenarios, which have their own limits")
	}
	if c.FaultDuration < 10*time.Second || c.FaultDuration > 2*time.Hour {
		return errors.New("run: --fault-duration must be from 10s to 2h")
	}
	user, err := loadConfig(c.Config)
	if err != nil {
		return err
	}
	for _, warning := range user.Warnings {
		fmt.Fprintln(os.Stderr, warning)
	}
	if err := os.MkdirAll(c.Report, 0o755); err != nil { // before the run, which takes minutes
		return fmt.Errorf("run: --report: %w", err)
	}
	fmt.Fprintf(out, "Playing faults against the limits of %s in virtual time.\n", c.Config)
	began := time.Now()
	report, err := cost.Measure(ctx, cost.Config{File: c.Config, Limits: user.Limits, Tune: user.Tune, Ignored: user.Ignored, Seed: c.Seed,
		FaultDuration: c.FaultDuration, Bubble: bubble, Progress: os.Stderr})
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.Config, err)
	}
	if err := report.Print(out); err != nil {
		return err
	}
	html, err := report.Write(c.Report)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nMeasured in %.1f s: %s\n", time.Since(began).Seconds(), html)
	return nil
}

func list(out io.Writer) error {
	scenarios, err := scenario.All()
	for _, s := range scenarios {
		fmt.Fprintf(out, "%-22s %3.0f s  %s\n", s.Name, s.Lasts.Seconds(), s.Title())
	}
	return err
}

// pick finds the scenarios that were asked for.
func (c *runCmd) pick() (scenarios []*scenario.Scenario, err error) {
	switch {
	case c.All && len(c.Scenarios) > 0:
		return nil, errors.New("run: --all cannot be combined with scenario names")
	case !c.All && len(c.Scenarios) == 0:
		return nil, errors.New("run: no scenario given; pass a name from --list, --all, or --config")
	case c.All:
		return scenario.All()
	}
	for _, name := range c.Scenarios {
		s, err := scenario.Open(name)
		if err != nil && looksLikeConfig(name) {
			return nil, fmt.Errorf("run: %s is not a scenario; for a config file, use: openclaw-testnet run --config %[1]s", name)
		}
		if err != nil {
			return nil, err
		}
		scenarios = append(scenarios, s)
	}
	return scenarios, nil
}

// playAll plays, and tells of each scenario and, if there were several, of all in a table. Its
// error says what is wrong in one line: what failed, or could not be played.
func (c *runCmd) playAll(ctx context.Context, out io.Writer, scenarios []*scenario.Scenario, bubble func(func())) error {
	rows, failed := "", 0
	for _, s := range scenarios {
		fmt.Fprintf(out, "%s: %s\n", s.Name, s.Title())
		began := time.Now()
		var result *scenario.Result
		var err error
		bubble(func() { result, err = scenario.Play(ctx, s, c.Seed) })
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		html, err := result.Write(c.Report)
		if err != nil {
			return err
		}
		verdict := "PASS"
		if !result.OK() {
			verdict = "FAIL"
			failed++
		}
		tell(out, result.Checks)
		fmt.Fprintf(out, "%s %s in %.1f s: %s\n\n", verdict, s.Name, time.Since(began).Seconds(), html)
		rows += result.Row()
	}
	if len(scenarios) > 1 {
		fmt.Fprint(out, scenario.TableHead, rows)
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d scenarios failed", failed, len(scenarios))
	}
	return nil
}

// tell prints each expectation and what was measured.
func tell(out io.Writer, checks []scenario.Check) {
	for _, c := range checks {
		mark := "ok  "
		if !c.OK {
			mark = "FAIL"
		}
		fmt.Fprintf(out, "  %s %s\n         %s\n", mark, c.Text, c.Measured)
	}
}
