package group

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/strict/founding"
)

// outage tracks a period without a leader, and the last warning about it. Some messages call the leader the coordinator, as the API does.
type outage struct {
	since    time.Time // when this node last reached a leader, or needed none
	warned   string
	warnedAt time.Time
}

const needsEveryVoter = "the first strict limit needs every voter, and it does not reach %s"

// reason is why there is no leader.
type reason struct {
	text    string
	forData bool // the node waits for data that it may have missed
}

// Unavailable says why this node denies all requests to strict limits, or returns "". An ordinary election is too short to be reported.
func (g *Group) Unavailable() string {
	why := g.why.Load()
	if why == nil || g.route.Load().isAvailable() {
		return ""
	}
	return "this node denies all requests to strict limits, because " + why.text
}

// waitsForData reports whether this node denies requests to strict limits because it may have missed some of their data.
func (g *Group) waitsForData() bool {
	why := g.why.Load()
	return why != nil && why.forData && !g.route.Load().isAvailable()
}

// isBlocked reports whether this node has been waiting for data for longer than a request's Deadline.
func (g *Group) isBlocked() bool { return g.waitsForData() && time.Since(g.outage.since) > Deadline }

// noteOutage records whether this node lacks a leader, and why. waitsFor describes the data that this node lacks, if any.
func (g *Group) noteOutage(waitsFor string) {
	needsLeader := g.data.Limiter.HasStrict() && g.data.Limiter.CaughtUp()
	switch {
	case !needsLeader:
		g.endOutage()
	case g.own.route.isAvailable():
		if g.outage.warned != "" {
			g.cfg.Log.Info("strict limits have a leader again", "coordinator", g.Coordinator())
		}
		g.endOutage()
	default:
		g.continueOutage(g.explain(waitsFor))
	}
}

func (g *Group) endOutage() {
	g.outage = outage{}
	g.why.Store(nil)
}

// continueOutage publishes and logs the reason for an outage once that has lasted longer than an election, unless this node is leaving.
// A wait for data is published at once.
func (g *Group) continueOutage(why reason) {
	now := time.Now()
	if g.outage.since.IsZero() {
		g.outage.since = now
	}
	switch {
	case now.Sub(g.outage.since) > Deadline && !g.leaving:
		g.why.Store(&why)
		g.warnOfOutage(now)
	case why.forData:
		g.why.Store(&why)
	default:
		g.why.Store(nil)
	}
}

// warnOfOutage logs the published reason if it has changed, at most once per Deadline.
func (g *Group) warnOfOutage(now time.Time) {
	text := g.Unavailable()
	if text != g.outage.warned && now.Sub(g.outage.warnedAt) > Deadline {
		g.outage.warned = text
		g.outage.warnedAt = now
		g.cfg.Log.Warn(text)
	}
}

func (g *Group) explain(waitsFor string) reason {
	if waitsFor != "" {
		return reason{waitsFor, true}
	}
	var o founding.Obstacles
	if g.active {
		o = g.view.Obstacles()
	}
	if !o.Met && len(o.Leavers) == 0 && g.hears(func(s *status) bool { return s.Fit }) { // a peer is about to found a log
		o = founding.Obstacles{}
	}
	causes := slices.Concat(g.diskCauses(o), g.memberCauses(o))
	switch {
	case len(causes) == 0 && o.Met:
		return reason{"two clusters have met, and the voters are still merging their data", true}
	case len(causes) == 0: // the test of rolling upgrades matches the start of this text, so keep the wording
		return reason{text: "they have no coordinator yet: " + g.delayCause()}
	case o.Met:
		return reason{"two clusters have met, and " + strings.Join(causes, "; "), true}
	}
	return reason{"they have no leader: " + strings.Join(causes, "; "), len(o.Leavers) > 0}
}

// delayCause says why there is no leader although no member is missing. Statuses travel over UDP, but the log needs TCP.
func (g *Group) delayCause() string {
	if g.cfg.NonVoter {
		return "the voters are still starting; if this lasts, run openclaw-edge members on a voter for the reason"
	}
	var unconnected []string
	for _, m := range g.view.Members {
		hasReplica := m.Status != nil && m.Status.Runs() && m.Writer != g.cfg.Writer
		if hasReplica && g.saved.Runs() && !g.streams.Connected(m.Writer) {
			unconnected = append(unconnected, m.Name)
		}
	}
	if len(unconnected) > 0 {
		return fmt.Sprintf("it has no TCP connection to %s; if this lasts, check that the gossip port is open for TCP in both directions", names(unconnected))
	}
	return "the voters are still loading or copying their data"
}

// diskCauses describes the disks and replicas that prevent the election of a leader.
func (g *Group) diskCauses(o founding.Obstacles) (causes []string) {
	if err := g.diskFailure(); err != nil {
		causes = append(causes, fmt.Sprintf("it cannot write to its data directory (%v), so repair the disk", err))
	} else if err := g.replicaStatus().Err; err != nil {
		causes = append(causes, fmt.Sprintf("%v, so check that all nodes have the same limits", err))
	}
	others := slices.DeleteFunc(slices.Clone(o.Failing), func(node string) bool { return node == g.cfg.Node })
	if len(others) > 0 {
		causes = append(causes, names(others)+" cannot write to the data directory, so repair the disk")
	}
	return causes
}

// memberCauses names every member whose absence prevents the election of a leader, with the reason. The last item says what to do.
func (g *Group) memberCauses(o founding.Obstacles) (causes []string) {
	a := g.cfg.Refill.State.Load()
	var otherKey, silent, gone, forMajority []string
	for _, m := range g.view.Members {
		missing := slices.Contains(o.Missing, m.Name)
		switch {
		case slices.Contains(g.cfg.Peers.OtherKey(), m.Name): // the forget command rejects these
			otherKey = append(otherKey, m.Name)
		case missing && a.HasLinkTo(m.Name): // and these
			silent = append(silent, m.Name)
		case missing:
			gone = append(gone, m.Name)
		case !a.Majority && !m.NonVoter && !m.Replaced && !a.HasLinkTo(m.Name):
			forMajority = append(forMajority, m.Name)
		}
	}
	leavers := slices.DeleteFunc(slices.Clone(o.Leavers), func(node string) bool { return slices.Contains(o.Missing, node) })
	add := func(nodes []string, format string) {
		if len(nodes) > 0 {
			causes = append(causes, fmt.Sprintf(format, names(nodes)))
		}
	}
	add(otherKey, "the gossip key of %s differs, so correct gossip.keys and reload")
	add(silent, "it has no answer from %s, which may be starting or behind a broken link")
	switch {
	case o.Met:
		add(gone, "it needs the usage from %s")
	case g.neverHadLog():
		add(gone, needsEveryVoter)
	case g.cfg.NonVoter && g.own.Term == 0: // it cannot tell a first log from a lost one
		add(gone, "it does not reach %s, for which the voters wait")
	case g.mayLackDecisions(o):
		add(gone, "it does not reach %s, which may have usage and payments that the other voters lack")
	default:
		forMajority = append(forMajority, gone...)
	}
	add(forMajority, "the cluster has no majority without %s")
	add(leavers, "several voters stopped together, and %s may have continued apart")
	absent := slices.Concat(gone, forMajority, leavers)
	if len(absent) > 0 {
		slices.Sort(absent)
		causes = append(causes, g.startOrForget(slices.Compact(absent)))
	}
	return causes
}

// HasOnlyCopy reports whether removing a member, or a voter that has left, can lose decisions. It cannot while there is a leader, which has all of them.
func (g *Group) HasOnlyCopy(node string) bool {
	if !g.data.Limiter.HasStrict() || g.route.Load().isAvailable() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.active || g.upgrade.Needs(node) {
		return true
	}
	o := g.view.Obstacles()
	return slices.Contains(o.Leavers, node) || slices.Contains(o.Missing, node) && g.mayLackDecisions(o)
}

// mayLackDecisions reports whether the members in o.Missing may have decisions that the reachable ones lack.
func (g *Group) mayLackDecisions(o founding.Obstacles) bool {
	return !o.Covered && !g.neverHadLog()
}

// FirstLogWaitsFor says which nodes keep the cluster from founding its first log, and what to do. It returns "" if none does, or if there has been a log.
func (g *Group) FirstLogWaitsFor() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.establishment.checked && !g.hasData() {
		return g.tooFewMet()
	}
	var missing []string
	a, v := g.cfg.Refill.State.Load(), g.cfg.Peers.View()
	for _, m := range v.Members {
		if a.HasVote(m.Node) && (v.At.Sub(m.ProvenAt) > silence+m.RTT || !a.Reaches(m.Node)) {
			missing = append(missing, m.Node)
		}
	}
	if len(missing) == 0 || !g.neverHadLog() {
		return ""
	}
	return fmt.Sprintf(needsEveryVoter+"; %s", names(missing), g.startOrForget(missing))
}

// neverHadLog reports whether this node has its cluster's data, and knows of no election of a leader.
func (g *Group) neverHadLog() bool {
	return g.hasData() && !g.saved.Log.Exists() && max(g.own.Term, g.advice.Term) == 0
}

// maxNames is the maximum number of nodes that a message lists.
const maxNames = 20

// startOrForget returns the advice for missing nodes. It ends with the command, so that an operator can copy it.
func (g *Group) startOrForget(missing []string) string {
	command := "openclaw-edge forget " + strings.Join(missing[:min(len(missing), maxNames)], " ")
	if !g.cfg.Refill.State.Load().Majority {
		command += " --force"
	}
	return "start or reconnect the missing nodes; only if they are permanently gone, run: " + command
}

func names(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	return strings.Join(all, ", ")
}
