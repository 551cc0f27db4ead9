package ctl

import (
	"strings"

	"github.com/openclaw/edge/node/api"
)

type planImportCmd struct {
	File string `arg:"" help:"CSV file to import, or - for standard input."`
}

func (*planImportCmd) Help() string {
	return `The header row needs a customer column, named either after the key (org, with values such as acme) or "customer" (with values
such as org=acme). The other columns are plan, blocked, blocked_for or blocked_until for the expiry of a block, LIMIT to override a capacity,
and LIMIT.refill_rate to override a rate. An empty cell changes nothing, and "-" removes the value:

    org,plan,blocked,daily
    acme,pro,,250000
    initech,-,card declined,

If any row is invalid, the error names its line and nothing is applied.`
}

func (*planImportCmd) Examples() string {
	return `openclaw-edge plan import customers.csv`
}

func (c *planImportCmd) Run(s *session) error {
	var got api.Imported
	if err := s.upload("/-/plans", c.File, &got); err != nil {
		return err
	}
	s.say("imported %s", Plural(got.Customers, "customer"))
	s.sayNodes(got.Nodes)
	for _, warning := range got.Warnings {
		s.warn("%s", warning)
	}
	if len(got.IgnoredColumns) > 0 {
		for i, column := range got.IgnoredColumns {
			got.IgnoredColumns[i] = name(column)
		}
		s.warn("these columns were ignored: %s", strings.Join(got.IgnoredColumns, ", "))
	}
	return nil
}
