// Package cost measures what faults cost a user's limits. It sends the same requests to one
// fault-free node and, once for each fault, to a cluster in virtual time, and compares the decisions.
//
//	load.go       which requests a limit gets
//	plans.go      which sizes a customer has
//	faults.go     the faults and their times
//	play.go       sends the requests
//	figures.go    compares the decisions
//	advice.go     which setting changes a figure
//	recommend.go  tries the advice, and picks one setting
//	verdict.go    the summary
//	section.go    the details of one limit
//	spelling.go   rates and windows as the user wrote them
//	chart.go      decisions over time
//	report.go     the text and the HTML page
package cost

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/local"
)

// Config says what to measure.
type Config struct {
	File    string               // the path of the user's file
	Limits  []crdt.Definition    // with groups and plans
	Tune    func(*config.Config) // applies the file's other settings to a node; may be nil
	Ignored []string             // sentences about the file, for the report
	Seed    uint64               // of the requests and the network

	FaultDuration time.Duration // of the partition and the lost region; a run takes time and memory in proportion

	Bubble   func(func()) // runs a function in a new synctest bubble
	Progress io.Writer    // gets a line before each run; may be nil
}

func (c Config) announce(format string, args ...any) {
	if c.Progress != nil {
		fmt.Fprintf(c.Progress, format+"\n", args...)
	}
}

// Measure plays every fault.
func Measure(ctx context.Context, cfg Config) (*Report, error) {
	report, err := measure(ctx, cfg, faultsOf(cfg.FaultDuration))
	if err != nil {
		return nil, err
	}
	return report, report.recommend(ctx, cfg)
}

func measure(ctx context.Context, cfg Config, faults []fault) (*Report, error) {
	load := newLoad(cfg)
	report := &Report{File: cfg.File, Seed: cfg.Seed, Faults: faults, NotMeasured: slices.Concat(load.omitted, cfg.Ignored), duration: cfg.FaultDuration}
	if len(load.targets) == 0 {
		return report, nil
	}
	run := func(regions []local.Region, f fault) (outcomes [][]outcome, err error) {
		// Only an Endless testnet has the operator token, which assigns plans.
		net := local.Config{Regions: regions, Limits: load.limits, Seed: cfg.Seed, Tune: cfg.Tune, Virtual: true, KnownSize: true, Endless: true}
		cfg.Bubble(func() { outcomes, err = play(ctx, net, f, load.targets) })
		return outcomes, err
	}
	cfg.announce("  1/%d one node", len(faults)+1)
	reference, err := run(oneNode, faultsOf(cfg.FaultDuration)[0])
	if err != nil {
		return nil, fmt.Errorf("one node: %w", err)
	}
	written := readSpelling(cfg.File)
	for i, t := range load.targets {
		if j := slices.IndexFunc(reference[i], func(o outcome) bool { return o.err != nil }); j >= 0 {
			return nil, fmt.Errorf("one node rejects the requests to %s: %w", t.title(), reference[i][j].err)
		}
		report.Sections = append(report.Sections, t.section(reference[i], written))
	}
	for n, f := range faults {
		cfg.announce("  %d/%d %s", n+2, len(faults)+1, f.Name)
		outcomes, err := run(threeRegions, f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		for i, t := range load.targets {
			report.Sections[i].add(comparison{t, f, reference[i], outcomes[i]})
		}
	}
	report.Advice = advise(report.Sections)
	return report, nil
}
