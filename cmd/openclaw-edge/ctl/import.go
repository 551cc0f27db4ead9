package ctl

import (
	"strings"

	"github.com/openclaw/edge/node/api"
)

type planImportCmd struct {
	File string `arg:"" help:"A CSV file, or - for standard input."`
}

func (*planImportCmd) Help() string {
	return `Sets plans, blocks and overrides from a CSV file, as a spreadsheet saves it. If a row is bad, its line is named and nothing is applied.

The header has a column for the customer, named after the key (org) or "customer" (org=acme). The others are plan, blocked,
LIMIT for an override of its capacity, and LIMIT.refill_rate. An empty cell changes nothing, and - removes the value.

    org,plan,blocked,daily
    acme,pro,,250000
    initech,-,card declined,`
}

func (c *planImportCmd) Run(s *session) error {
	var got api.Imported
	if err := s.upload("/-/plans", c.File, &got); err != nil {
		return err
	}
	s.say("imported %s", Plural(got.Customers, "customer"))
	s.sayNodes(got.Nodes)
	if len(got.IgnoredColumns) > 0 {
		for i, column := range got.IgnoredColumns {
			got.IgnoredColumns[i] = name(column)
		}
		s.warn("these columns were ignored: %s", strings.Join(got.IgnoredColumns, ", "))
	}
	return nil
}
