package ctl

import (
	"strings"

	"github.com/openclaw/edge/node/api"
)

type planImportCmd struct {
	File string `arg:"" help:"CSV file to import, or - for standard input."`
	replaceFlag
	confirmFlag
}

func (*planImportCmd) Help() string {
	return `The header row needs a customer column, named either after the key (org, with values such as acme) or "customer" (with values
such as org=acme). The other columns are plan, blocked, blocked_for or blocked_until for the expiry of a block, LIMIT to override a capacity,
and LIMIT.refill_rate to override a rate. An empty cell changes nothing, and "-" removes the value:

    org,plan,blocked,daily
    acme,pro,,250000
    initech,-,card declined,

An override can have an expiry in its cell, as in "250000 for 7d" or "250000 until 2030-01-31". Without --replace, it is an error
if the customer's override lasts longer, and a temporary block leaves a longer one in place.
An unknown column is an error, unless it is a description such as notes, or its name starts with #.
If any row is invalid, the error names its line and nothing is applied.

The file may be UTF-8 or UTF-16, with commas, semicolons or tabs, a sep= line, title rows, blank rows, and headers in any letter case.
Ambiguous input is rejected: numbers such as 250.000 or 1.2E+11, legacy code pages, a totals row, and conflicting rows for one customer.
Two spellings of one customer, such as Ann and ann for a lower-cased key, cause a warning, and the later row applies.

In the column blocked, TRUE, yes and 1 block with the note "blocked". FALSE, no, 0, NaN, NULL, "not blocked" and similar values unblock.
Unclear cells, such as ? or active, are rejected. An expiry that is empty, "-" or never makes the block permanent. Dates such as 2030-01-31,
31.01.2030, 1/31/2030 and 31 Jan 2030 are accepted, and 01/02/2030 is rejected as ambiguous. A time without a time zone is read as UTC, with
a warning.

Spreadsheets damage IDs that look like numbers. A customer such as 1.23457E+17 or #N/A is rejected, and so is one with an invisible
character. One such as NULL, 1042.0, 1,234,567 or 3-Mar is imported with a warning, and so are long numbers that all end in zeros after
15 digits. If such a text is the real ID, or if a word such as no is the note of a block, put it in double quotes inside the cell:
"#N/A" in a spreadsheet, which is """#N/A""" in the file.`
}

func (*planImportCmd) Examples() string {
	return `openclaw-edge plan import customers.csv`
}

func (c *planImportCmd) Run(s *session) error {
	s.confirm = c.Confirm
	var got api.Imported
	if err := s.upload(c.addTo("/-/plans"), c.File, &got); err != nil {
		return err
	}
	s.say("imported %s", Plural(got.Customers, "customer"))
	s.sayNodes(got.Nodes)
	s.warnOfImport(got.Warnings, got.IgnoredColumns)
	return nil
}

func (s *session) warnOfImport(warnings, ignoredColumns []string) {
	for _, warning := range warnings {
		s.warn("%s", warning)
	}
	if len(ignoredColumns) > 0 {
		for i, column := range ignoredColumns {
			ignoredColumns[i] = name(column)
		}
		s.warn("these columns were ignored: %s", strings.Join(ignoredColumns, ", "))
	}
}
