package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/openclaw/edge/node/api"
)

// Report is the body of GET /v1/status.
type Report struct {
	Node     string    `json:"node"`
	Verdict  string    `json:"verdict"` // critical, warning, incomplete or ok
	Summary  string    `json:"summary"`
	Findings []Finding `json:"findings"` // the most severe one first
	Missing  []Missing `json:"missing"`

	Rotations []Rotation `json:"rotations,omitempty"` // they do not change the verdict
}

// Finding is a problem that one or more members report in the same words. Its age is the greatest
// of theirs.
type Finding struct {
	api.Finding
	ReportedBy []string `json:"reported_by"`
}

// Missing is a member whose findings are unknown.
type Missing struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// The values of Missing.Reason.
const (
	noResponse = "no_response"
	stopped    = "stopped"
)

// newReport merges responses, of which the first is this node's.
func newReport(all []response) Report {
	r := Report{Node: all[0].member.Node, Verdict: "ok", Findings: []Finding{}, Missing: []Missing{}}
	for _, one := range all {
		for _, f := range one.Findings {
			r.add(one.member.Node, f)
		}
		if one.failure == "" {
			continue
		}
		r.Missing = append(r.Missing, Missing{one.member.Node, one.failure})
		if !one.member.NonVoter { // members that never vote may come and go
			r.Verdict = "incomplete"
		}
	}
	r.Rotations = mergeRotations(all)
	rank := func(f Finding) int { return slices.Index([]string{"warning", "critical"}, f.Severity) }
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(rank(b), rank(a)) })
	switch {
	case len(r.Findings) > 0 && rank(r.Findings[0]) >= 0:
		r.Verdict = r.Findings[0].Severity
	case slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.ID == "not_ready" }):
		r.Verdict = "incomplete"
	}
	r.Summary = fmt.Sprintf("%s: %s, from %d of %s", r.Verdict, plural(len(r.Findings), "finding"), len(all)-len(r.Missing), plural(len(all), "member"))
	return r
}

func (r *Report) add(node string, f api.Finding) {
	i := slices.IndexFunc(r.Findings, func(known Finding) bool { return known.ID == f.ID && known.Problem == f.Problem })
	if i < 0 {
		r.Findings = append(r.Findings, Finding{f, []string{node}})
		return
	}
	known := &r.Findings[i]
	known.ReportedBy = union(known.ReportedBy, []string{node})
	known.Nodes = union(known.Nodes, f.Nodes)
	known.Regions = union(known.Regions, f.Regions)
	known.AgeMS = max(known.AgeMS, f.AgeMS)
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
