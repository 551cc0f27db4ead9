package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/lifecycle"
)

// The severities of findings.
const (
	critical = "critical" // requests are denied, or data is at risk
	warning  = "warning"
	info     = "info" // normal during a start, a restart or an upgrade
)

// maxNames is the maximum number of nodes that a message lists.
const maxNames = 20

// finding is an api.Finding, with the rules for reporting it.
type finding struct {
	id, severity    string
	problem, action string // an action is a list of short steps, the safest first, separated by "; "
	nodes           []string
	alert           string

	after    time.Duration // how long it must last to be reported, because it also appears for a moment in a healthy cluster
	isBrief  bool          // it is logged at once, because it ends within a moment
	isLogged bool          // the part in which it arises has logged the event
}

// String returns the problem and the action on one line. A command comes last, so that an operator
// can copy it.
func (f *finding) String() string {
	if f.action == "" {
		return f.problem
	}
	return f.problem + "; " + f.action
}

// diagnosis collects the findings for a state.
type diagnosis struct {
	*State
	found []finding
}

func (d *diagnosis) add(f finding) { d.found = append(d.found, f) }

// addFor adds a finding about nodes, unless there are none. Its problem is a format for their names.
func (d *diagnosis) addFor(nodes []string, f finding) {
	if len(nodes) > 0 {
		f.nodes, f.problem = nodes, fmt.Sprintf(f.problem, d.describe(nodes))
		d.add(f)
	}
}

// diagnose returns all findings, the most severe ones first.
func diagnose(s *State) []finding {
	d := diagnosis{State: s}
	isStarted := s.WaitsFor == lifecycle.Nothing || s.WaitsFor == lifecycle.Majority || s.WaitsFor == lifecycle.Limits
	if s.WaitsFor != lifecycle.Nothing && s.WaitsFor != lifecycle.Majority {
		d.add(s.notReady())
	}
	switch {
	case s.WaitsFor == lifecycle.Exit:
	case s.LostAddress != "": // what else it sees of the cluster follows from that
		d.add(finding{
			id: "address_lost", severity: critical, nodes: []string{s.Node}, isLogged: true,
			problem: "this machine no longer has the address " + s.LostAddress + ", at which the other nodes look for this one",
			action:  "give the machine that address again; or restart this node, after correcting --gossip and --advertise if they have it",
		})
	case s.isResuming():
		d.add(s.resuming())
	default:
		d.checkJoins()
		d.checkTooOld()
		if isStarted {
			d.checkMembers()
			d.checkVoters()
		}
		d.checkStrict()
	}
	d.checkStores(isStarted)
	d.checkMemory()
	d.checkDenying()
	d.checkCertificates()
	d.checkCallers()
	d.checkSettings()

	rank := func(f finding) int { return slices.Index([]string{critical, warning, info}, f.severity) }
	slices.SortStableFunc(d.found, func(a, b finding) int { return cmp.Compare(rank(a), rank(b)) })
	return d.found
}

// regionsOf returns the regions of nodes, sorted.
func (s *State) regionsOf(nodes []string) (regions []string) {
	for i := range s.Members {
		if m := &s.Members[i]; m.Region != "" && slices.Contains(nodes, m.Node) {
			regions = append(regions, m.Region)
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

// describe lists nodes, with their regions if the cluster has several.
func (s *State) describe(nodes []string) string { return list(nodes) + s.inRegions(nodes) }

func (s *State) inRegions(nodes []string) string {
	regions := s.regionsOf(nodes)
	hasSeveral := slices.ContainsFunc(s.Members, func(m Member) bool { return m.Region != s.Members[0].Region })
	switch {
	case !hasSeveral || len(regions) == 0:
		return ""
	case len(regions) == 1:
		return " in region " + regions[0]
	}
	return " in regions " + list(regions)
}

func list(names []string) string {
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}

// recoverMissing is the action for nodes that do not respond. No node can tell a partition from a
// crash, and the two need opposite steps. Pasting the command does no harm: it names nodes only
// where it is refused for lack of a majority, and the refusal says what would be lost.
func (s *State) recoverMissing(nodes []string) string {
	command := "openclaw-edge forget NAME"
	if !s.Majority {
		command = "openclaw-edge forget " + strings.Join(nodes[:min(len(nodes), maxNames)], " ")
	}
	return s.checkAddresses(nodes) + "if the missing nodes are running, repair the network (the gossip port needs UDP and TCP) and do not restart anything; " +
		"if they are down, start them with their disks; removing a node loses the data that only it has; only if they are permanently gone, run: " + command
}

// checkAddresses returns the start of an action if an address may be wrong, as when one of the
// nodes has never responded. Otherwise it returns "".
func (s *State) checkAddresses(nodes []string) string {
	if action := LoopbackGossip(s.Gossip, s.Join); action != "" {
		return action + "; "
	}
	i := slices.IndexFunc(nodes, func(node string) bool { return s.member(node).NeverReached })
	if i < 0 {
		return ""
	}
	silent := s.member(nodes[i])
	if sharing := s.where(func(m *Member) bool { return m.Address == silent.Address }); len(sharing) > 1 {
		return fmt.Sprintf("%s advertise the same address, %s, so set --advertise on each unless one has replaced the other; ", list(sharing), silent.Address)
	}
	return fmt.Sprintf("set --advertise if %s is not the right address for %s, or %s for this node; ",
		silent.Address, silent.Node, cmp.Or(s.member(s.Node).Address, "the logged one"))
}
