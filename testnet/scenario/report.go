package scenario

import (
	_ "embed"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/page"
)

//go:embed report.html
var reportText string

var reportPage = template.Must(template.New("report").Funcs(template.FuncMap{
	"tokens": thousands,
	"at":     func(t time.Duration) string { return fmt.Sprintf("%.2f s", t.Seconds()) },
}).Parse(reportText))

// Write makes NAME.html in a directory. The page needs no network: its plots and what draws them are inside.
func (r *Result) Write(dir string) (file string, err error) {
	var b strings.Builder
	if err := r.html(&b); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("report: %w", err)
	}
	file = filepath.Join(dir, r.Scenario.Name+".html")
	return file, datafile.Write(file, []byte(b.String()), 0o644)
}

func (r *Result) html(b *strings.Builder) error {
	script, err := page.Assets.ReadFile("assets/vendor/uPlot.iife.min.js")
	if err != nil {
		return err
	}
	style, err := page.Assets.ReadFile("assets/vendor/uPlot.min.css")
	if err != nil {
		return err
	}
	return reportPage.Execute(b, struct {
		*Result
		Plots  plots
		Script template.JS
		Style  template.CSS
	}{r, r.plots(), template.JS(script), template.CSS(style)}) //nolint:gosec // ours
}

// thousands writes 12345 as 12,345.
func thousands(n int64) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Tile is a figure with its name.
type Tile struct{ Name, Value string }

// Tiles is the figures that stand on top of the report; those of a limit are the first one's:
// scenarios begin with the one that their story is about.
func (r *Result) Tiles() []Tile {
	limit := r.Scenario.Limits[0].Name
	tally := r.Observed.Tallies[limit]
	shown := slices.DeleteFunc(r.Observed.ShownAfter(), func(t time.Duration) bool { return t == judge.Never }) // no refill fell
	var agreed, back []time.Duration
	for _, h := range r.Observed.Heals() {
		agreed, back = append(agreed, h.Agreed), append(back, h.Back)
	}
	return []Tile{
		{"admitted/ideal, " + limit, fmt.Sprintf("%.3f", tally.Ratio())},
		{"worst 5 s, tokens of " + limit, fmt.Sprintf("+%d −%d", tally.Above, tally.Below)},
		{"partition visible in metrics after", slowest(shown)},
		{"refill recovered after", slowest(back)},
		{"converged after", slowest(agreed)},
		{"total refill of all sides, worst 5 s", fmt.Sprintf("%.2f%%", 100*r.Verdict.Growth)},
	}
}

// slowest writes the longest of some times.
func slowest(times []time.Duration) string {
	longest := slices.Max(append(times, 0))
	switch {
	case slices.Contains(times, judge.Never):
		return "not observed"
	case longest == 0:
		return "–"
	}
	return fmt.Sprintf("%.2f s", longest.Seconds())
}

// TableHead and Row make a Markdown table of results.
const TableHead = "| scenario | admitted/ideal | worst 5 s, tokens | metric shows the partition after | refill is back after | all agree after |\n" +
	"| --- | ---: | ---: | ---: | ---: | ---: |\n"

// Row is the result's line of the table.
func (r *Result) Row() string {
	row := "| " + r.Scenario.Name
	for _, tile := range r.Tiles()[:5] {
		row += " | " + tile.Value
	}
	return row + " |\n"
}
