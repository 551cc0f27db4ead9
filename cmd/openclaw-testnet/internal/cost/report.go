package cost

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/openclaw/edge/crdt"
)

// Report is what the faults cost a config.
type Report struct {
	File        string
	Seed        uint64
	Sections    []Section
	NotMeasured []string
}

// Section is the figures of one limit or group.
type Section struct {
	Name, Kind string
	Unit       string // of Excess
	Notes      []string
	Rows       []Row
}

// Advice is a change of the config, and what it does.
type Advice struct{ Setting, Effect string }

var assumptions = []string{
	"One node runs in each of the regions eu, us and ap, with gossip.voters: 3. With more nodes, the excess can be higher. The same requests go to one fault-free node. The load lasts 85 s, and a fault begins after 5 or 10 s.",
	"Too much admitted: one heavy key starts after 5 s with a full bucket, and asks all regions for more than its limit. The figure is the most that it was ahead of the one node, " +
		"and applies to each such key. For a concurrency limit, it is the slots held above the capacity. A strict limit may also grant what its numbers allow and the one node did not.",
	"Lawful denied: other keys each call one region, at up to 80% of the rate, or of the capacity if that takes longer than the run to come back. The figure counts requests that only the cluster denied.",
	"Times count the seconds with a denial, or with more excess than without a fault. A longer fault can cost more, and so can a simultaneous burst, which is not sent.",
	"Keys, conditions, exemptions, overrides and top-ups are not used: every request counts.",
}

// section describes a target and its load.
func (t *target) section(reference []outcome) Section {
	s := Section{Name: t.name, Kind: t.kind(), Unit: cmp.Or(t.limit.Amount, "tokens")}
	if t.limit.InFlight {
		s.Unit = "slots"
	}
	note := func(applies bool, format string, args ...any) {
		if applies {
			s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
		}
	}
	heavy := 0
	for _, r := range t.requests {
		if r.heavy {
			heavy++
		}
	}
	admitted := len(t.admissions(reference))
	note(true, "The heavy key asks for %d %s, %d at a time, and one node allows %d.", int64(heavy)*t.cost, s.Unit, t.cost, int64(admitted)*t.cost)
	note(admitted == heavy, "The load does not reach this limit, so a real excess can be higher.")
	note(t.hold > 0, "A caller holds its slot for %v.", t.hold)
	note(t.has(func(d crdt.Definition) bool { return d.Shadow }), "Shadow mode denies nothing. The figures are those after you remove shadow.")
	note(t.limit.CountWhen != nil, "Every request counts, as if it matched count_when.")
	note(t.group, "To change the figures, change the group's limits.")
	return s
}

func (t *target) kind() string {
	d := t.limit
	kind := fmt.Sprintf("capacity %d, refill_rate %v", d.Capacity.Whole(), cmp.Or(d.Rate, d.MaxRate))
	switch {
	case d.InFlight:
		kind = fmt.Sprintf("%d in flight", d.Capacity.Whole())
	case d.Sliding > 0:
		kind = fmt.Sprintf("%d in any %v", d.Capacity.Whole(), d.Sliding)
	case d.Window != crdt.NoWindow:
		kind = fmt.Sprintf("%d per %v", d.Capacity.Whole(), d.Interval())
	}
	if d.Then != "" {
		kind += ", then " + d.Then
	}
	if d.Lockout > 0 {
		kind += ", lockout"
	}
	if d.Backup != nil {
		kind += ", backup"
	}
	switch {
	case t.group:
		return fmt.Sprintf("group, under the load of its tightest limit, %s", d.Name)
	case d.Strict:
		return kind + ", strict"
	}
	return kind + ", on_partition " + d.Policy.String()
}

// ExcessText describes the excess in a unit.
func (r *Row) ExcessText(unit string) string {
	if r.Excess == 1 {
		unit = strings.TrimSuffix(unit, "s")
	}
	switch {
	case r.Excess == 0:
		return "none"
	case r.ExcessFor == 0:
		return fmt.Sprintf("%d %s, no worse than healthy", r.Excess, unit)
	case r.Unpaid:
		return fmt.Sprintf("%d %s, for %d s and still at the end", r.Excess, unit, r.ExcessFor)
	}
	return fmt.Sprintf("%d %s, for %d s", r.Excess, unit, r.ExcessFor)
}

// DeniedText describes the denials of lawful requests.
func (r *Row) DeniedText() string {
	if r.Denied == 0 {
		return "none"
	}
	return fmt.Sprintf("%d of %d requests, for %d s", r.Denied, r.Lawful, r.DeniedFor)
}

// Advice returns the advice of all rows, without repeats.
func (s *Section) Advice() (all []Advice) {
	for _, row := range s.Rows {
		for _, a := range row.Advice {
			if !slices.Contains(all, a) {
				all = append(all, a)
			}
		}
	}
	return all
}

// Print writes the report as text.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, f := range faults {
		fmt.Fprintf(w, "%s:\t%s\n", f.Name, f.About)
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(assumptions, "\n"))
	for _, s := range r.Sections {
		fmt.Fprintf(w, "\n%s (%s)\n  %s\n", s.Name, s.Kind, strings.Join(s.Notes, " "))
		fmt.Fprint(w, "  FAULT\tTOO MUCH ADMITTED\tLAWFUL DENIED\tCHANGED BY\n")
		for _, row := range s.Rows {
			var settings []string
			for _, a := range row.Advice {
				settings = append(settings, a.Setting)
			}
			fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", row.Fault, row.ExcessText(s.Unit), row.DeniedText(), cmp.Or(strings.Join(settings, ", or "), "-"))
		}
		for _, a := range s.Advice() {
			fmt.Fprintf(w, "  * %s %s.\n", a.Setting, a.Effect)
		}
	}
	if len(r.NotMeasured) > 0 {
		fmt.Fprintf(w, "\nNot measured:\n  %s\n", strings.Join(r.NotMeasured, "\n  "))
	}
	return w.Flush()
}

//go:embed report.html
var reportText string

var reportPage = template.Must(template.New("report").Parse(reportText))

// Write makes a page in a directory, and returns its path. For edge.yaml, that is edge-faults.html.
func (r *Report) Write(dir string) (string, error) {
	var page bytes.Buffer
	if err := reportPage.Execute(&page, map[string]any{"Report": r, "Faults": faults, "Assumptions": assumptions}); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	name := strings.TrimSuffix(filepath.Base(r.File), filepath.Ext(r.File))
	file := filepath.Join(dir, name+"-faults.html")
	return file, os.WriteFile(file, page.Bytes(), 0o644)
}
