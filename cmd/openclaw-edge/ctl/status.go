package ctl

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type statusCmd struct{}

func (*statusCmd) Help() string {
	return `The verdict is "critical" or "warning" if any member has such a finding. Otherwise it is "incomplete" if a member is not ready or has not
reported, and else "ok". A silent member that never votes does not count. The findings of other members can be a few seconds old.

While a variable holds two tokens, the command also says when each was last used on any member. That does not change the verdict.`
}

func (*statusCmd) Examples() string {
	return `openclaw-edge status`
}

func (*statusCmd) Run(s *session) error {
	var report struct {
		Verdict, Summary string
		Missing          []struct{ Node, Reason string }
		Rotations        []rotation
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
	for _, r := range report.Rotations {
		s.sayRotation(&r)
	}
	if report.Verdict != "ok" {
		return errUnhealthy
	}
	return nil
}

// rotation is a variable that holds two tokens.
type rotation struct {
	Variable   string
	Nodes      []string
	OtherNodes []string `json:"other_nodes"`
	ObservedMS int64    `json:"observed_ms"`
	Tokens     [2]struct {
		IdleMS *int64 `json:"idle_ms"`
		Node   string
	}
}

func (s *session) sayRotation(r *rotation) {
	duration := func(ms int64) time.Duration { return (time.Duration(ms) * time.Millisecond).Truncate(time.Second) }
	s.say("%s holds two tokens on %s:", name(r.Variable), strings.Join(r.Nodes, ", "))
	for i, position := range []string{"first", "second"} {
		if t := r.Tokens[i]; t.IdleMS != nil {
			s.say("  - the %s token was last used %v ago, on %s", position, duration(*t.IdleMS), name(t.Node))
		} else {
			s.say("  - the %s token has not been used", position)
		}
	}
	s.say("  - a restart forgets the uses, and the last one was %v ago", duration(r.ObservedMS))
	if len(r.OtherNodes) > 0 {
		s.say("  - this does not cover %s, which may accept only one token", strings.Join(r.OtherNodes, ", "))
	}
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
