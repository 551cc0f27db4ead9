// Package cost measures what faults cost a user's limits. It sends the same requests to one fault-free node and, once for each fault, to a
// cluster in virtual time, and compares the decisions.
//
//	load.go     which requests a limit gets
//	faults.go   the faults and their times
//	play.go     sends the requests
//	figures.go  compares the decisions
//	advice.go   which setting changes a figure
//	report.go   the text and the HTML page
package cost

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/local"
)

// Config says what to measure.
type Config struct {
	File    string               // the name of the user's file, for the report
	Limits  []crdt.Definition    // with groups and plans
	Tune    func(*config.Config) // applies the file's other settings to a node; may be nil
	Ignored []string             // sentences about the file, for the report
	Seed    uint64               // of the requests and the network

	Bubble func(func()) // runs a function in a new synctest bubble
}

// Measure plays every fault.
func Measure(ctx context.Context, cfg Config) (*Report, error) { return measure(ctx, cfg, faults) }

func measure(ctx context.Context, cfg Config, faults []fault) (*Report, error) {
	load := newLoad(cfg.Limits, cfg.Seed)
	report := &Report{File: cfg.File, Seed: cfg.Seed, NotMeasured: slices.Concat(load.omitted, cfg.Ignored)}
	if len(load.targets) == 0 {
		return report, nil
	}
	run := func(regions []local.Region, f fault) (outcomes [][]outcome, err error) {
		net := local.Config{Regions: regions, Limits: load.limits, Seed: cfg.Seed, Tune: cfg.Tune, Virtual: true, KnownSize: true}
		cfg.Bubble(func() { outcomes, err = play(ctx, net, f, load.targets) })
		return outcomes, err
	}
	reference, err := run(oneNode, fault{})
	if err != nil {
		return nil, fmt.Errorf("one node: %w", err)
	}
	for i, t := range load.targets {
		if j := slices.IndexFunc(reference[i], func(o outcome) bool { return o.err != nil }); j >= 0 {
			return nil, fmt.Errorf("one node rejects the requests to %s: %w", t.name, reference[i][j].err)
		}
		report.Sections = append(report.Sections, t.section(reference[i]))
	}
	for _, f := range faults {
		outcomes, err := run(threeRegions, f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		for i, t := range load.targets {
			section := &report.Sections[i]
			var usual int64
			if len(section.Rows) > 0 && section.Rows[0].Fault == noFault {
				usual = section.Rows[0].Excess
			}
			row := compare(t, reference[i], outcomes[i], usual)
			row.Fault = f.Name
			row.Advice = advise(t, &row)
			section.Rows = append(section.Rows, row)
		}
	}
	return report, nil
}
