package cost

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/openclaw/edge/persist/datafile"
)

// Report is what the faults cost a config.
type Report struct {
	File        string
	Seed        uint64
	Faults      []fault
	Recommended *recommendation // nil: no setting lowers the cost of the partition
	Advice      []Advice        // without the recommended one
	Sections    []*Section
	NotMeasured []string

	duration time.Duration // of the partition
}

var assumptions = []string{
	"One node runs in each of the regions eu, us and ap, with gossip.voters: 3. With more nodes, the excess can be higher. The same requests go to one fault-free node.",
	"The load begins 5 or 10 s before a fault, and continues for at least 20 s after it. Callers of a node that is down move to the next region at once. The partition begins 30 s after midnight UTC, so a window of a minute ends 30 s into it.",
	"Too much admitted: one heavy key starts after 5 s with a full bucket, and asks all regions for more than its limit. The figure is the most that it was ahead of the one node, " +
		"and applies to each such key. For a concurrency limit, it is the slots held above the capacity. A strict limit may also grant what its numbers allow and the one node did not.",
	"Lawful denied: other keys each call one region, at up to 80% of the rate, or of the capacity if that takes longer than the run to come back. The figure counts requests that only the cluster denied. A customer who uses less is denied later, and one whose bucket is already low sooner.",
	"Times count the seconds with a denial, or with more excess than without a fault. A longer fault can cost more, and so can a simultaneous burst, which is not sent.",
	"Keys, conditions, exemptions, overrides and top-ups are not used: every request counts.",
}

// Print writes the report as text. The verdict comes last, where a terminal still shows it.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range r.Sections {
		fmt.Fprintf(w, "\n%s (%s)\n  %s\n", s.Name, s.Kind, strings.Join(s.Notes, " "))
		fmt.Fprint(w, "  FAULT\tTOO MUCH ADMITTED\tLAWFUL DENIED\n")
		for _, row := range s.Rows {
			fmt.Fprintf(w, "  %s\t%s\t%s\n", row.Fault, row.ExcessText(s.Unit), row.DeniedText())
		}
	}
	fmt.Fprintln(w)
	for _, f := range r.Faults {
		fmt.Fprintf(w, "%s:\t%s\n", f.Name, f.About)
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(assumptions, "\n"))
	if len(r.NotMeasured) > 0 {
		fmt.Fprintf(w, "\nNot measured:\n  %s\n", strings.Join(r.NotMeasured, "\n  "))
	}
	if len(r.Advice) > 0 {
		fmt.Fprint(w, "\nOther settings:\n")
	}
	for _, a := range r.Advice {
		fmt.Fprintf(w, "  * %s %s.\n    For %s.\n", a.Setting, a.Effect, quotedList(a.Limits))
	}
	v := r.Verdict()
	fmt.Fprintf(w, "\n%s.\n%s\n\n", v.Headline, v.Scene)
	for _, f := range v.Worst {
		fmt.Fprintf(w, "  %s\t%s\n", f.Name, f.Summary())
		if f.Plans != "" {
			fmt.Fprintf(w, "  \t%s\n", f.Plans)
		}
	}
	if a := r.Recommended; a != nil {
		fmt.Fprintf(w, "\n%s %s for %s.\n  It %s.\n  %s\n", a.Lead(), a.Setting, quotedList(a.Limits), a.Effect, a.Trial)
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(v.Notes, "\n"))
	return w.Flush()
}

// list joins names as in "a, b and c".
func list(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// quotedList is list for the names of limits, which would otherwise read as words of the sentence.
func quotedList(names []string) string {
	var quoted []string
	for _, name := range names {
		quoted = append(quoted, strconv.Quote(name))
	}
	return list(quoted)
}

//go:embed report.html
var reportText string

var reportPage = template.Must(template.New("report").Funcs(template.FuncMap{"list": quotedList, "number": english.Sprint}).Parse(reportText))

// Write makes a page in a directory, and returns its path. For edge.yaml, that is edge-faults.html.
func (r *Report) Write(dir string) (string, error) {
	var page bytes.Buffer
	if err := reportPage.Execute(&page, map[string]any{"Report": r, "Assumptions": assumptions}); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	name := strings.TrimSuffix(filepath.Base(r.File), filepath.Ext(r.File))
	file := filepath.Join(dir, name+"-faults.html")
	return file, datafile.Write(file, page.Bytes(), 0o644)
}
