package ctl

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
)

type statusCmd struct{}

func (*statusCmd) Help() string {
	return `The verdict is "critical" or "warning" if any member has such a finding. Otherwise it is "incomplete" if a member is not ready or has not
reported, and else "ok". A silent member that never votes does not count. The findings of other members can be a few seconds old.`
}

func (*statusCmd) Examples() string {
	return `openclaw-edge status`
}

func (*statusCmd) Run(s *session) error {
	var report struct {
		Verdict, Summary string
		Missing          []struct{ Node, Reason string }
		Findings         []struct {
			api.Finding
			ReportedBy []string `json:"reported_by"`
		}
	}
	if _, err := s.ask("GET", "/v1/status", &report); err != nil {
		return err
	}
	s.say("%s", report.Summary)
	var advised []string
	for _, f := range report.Findings {
		s.say("%s from %s: %s", f.Severity, strings.Join(f.ReportedBy, ", "), f.Problem)
		advised = s.saySteps(f.Action, advised)
	}
	for _, m := range report.Missing {
		s.say("no report from %s: %s", name(m.Node), strings.ReplaceAll(m.Reason, "_", " "))
	}
	if len(report.Missing) > 0 {
		s.say("  - to ask a running node directly, run on its machine: openclaw-edge members")
	}
	if report.Verdict != "ok" {
		return errUnhealthy
	}
	return nil
}

// saySteps prints the action of a finding with one step on each line, unless an earlier action
// includes it. It returns the actions printed so far.
func (s *session) saySteps(action string, earlier []string) []string {
	if action == "" || slices.ContainsFunc(earlier, func(a string) bool { return strings.HasSuffix(a, action) }) {
		return earlier
	}
	for step := range strings.SplitSeq(action, "; ") {
		s.say("  - %s", step)
	}
	return append(earlier, action)
}
