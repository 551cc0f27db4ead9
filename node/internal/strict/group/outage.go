package group

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/strict/founding"
)

const needsEveryVoter = "the first strict limit needs every voter, and it does not reach %s"

// Outage is why a node reaches no leader. Some causes call the leader the coordinator, as the API does.
type Outage struct {
	Cause     string   // continues "this node denies all requests to strict limits, because"
	Absent    []string // the members that must return, or be forgotten
	IsDelayed bool     // no member or disk is known to be missing

	forData bool // the node waits for data that it may have missed
}

// Outage returns why this node denies all requests to strict limits, or nil. An ordinary election
// is too short to be reported.
func (g *Group) Outage() *Outage {
	if g.route.Load().isAvailable() {
		return nil
	}
	return g.why.Load()
}

// waitsForData reports whether this node denies requests to strict limits because it may have
// missed some of their data.
func (g *Group) waitsForData() bool {
	why := g.Outage()
	return why != nil && why.forData
}

// isBlocked reports whether this node has been waiting for data for longer than a request's Deadline.
func (g *Group) isBlocked() bool { return g.waitsForData() && time.Since(g.outageBegan) > Deadline }

// noteOutage records whether this node lacks a leader, and why. waitsFor describes the data that
// this node lacks, and may be nil. The reason is published once the outage has lasted longer than
// an election, unless this node is leaving. A wait for data is published at once.
func (g *Group) noteOutage(waitsFor *Outage) {
	needsLeader := g.data.Limiter.HasStrict() && g.data.Limiter.CaughtUp()
	if !needsLeader || g.own.route.isAvailable() {
		g.outageBegan = time.Time{}
		g.why.Store(nil)
		return
	}
	if g.outageBegan.IsZero() {
		g.outageBegan = time.Now()
	}
	why := g.explain(waitsFor)
	hasLasted := time.Since(g.outageBegan) > Deadline && !g.leaving
	if !hasLasted && !why.forData {
		why = nil
	}
	g.why.Store(why)
}

func (g *Group) explain(waitsFor *Outage) *Outage {
	if waitsFor != nil {
		waitsFor.forData = true
		return waitsFor
	}
	var o founding.Obstacles
	if g.active {
		o = g.view.Obstacles()
	}
	if len(o.Former) > 0 {
		return &Outage{Cause: fmt.Sprintf("it does not reach %s, which may have usage from before the upgrade", names(o.Former)), Absent: o.Former, forData: true}
	}
	if !o.Met && len(o.Leavers) == 0 && g.hears(func(s *status) bool { return s.Fit }) { // a peer is about to found a log
		o = founding.Obstacles{}
	}
	memberCauses, absent := g.memberCauses(o)
	causes := strings.Join(slices.Concat(g.diskCauses(o), memberCauses), "; ")
	switch {
	case causes == "" && o.Met:
		return &Outage{Cause: "two clusters have met, and the voters are still merging their data", forData: true}
	case causes == "":
		return &Outage{Cause: g.delayCause(), IsDelayed: true}
	case o.Met:
		return &Outage{Cause: "two clusters have met, and " + causes, Absent: absent, forData: true}
	}
	return &Outage{Cause: "they have no leader: " + causes, Absent: absent, forData: len(o.Leavers) > 0}
}

// delayCause says why there is no leader although no member is missing.
func (g *Group) delayCause() string {
	if g.cfg.NonVoter {
		return "the voters are still starting; if this lasts, run openclaw-edge members on a voter for the reason"
	}
	return "the voters are still loading or copying their data; if this lasts, run openclaw-edge members on the other voters"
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

// memberCauses names every member whose absence prevents the election of a leader, with the reason.
// absent lists those that do not respond.
func (g *Group) memberCauses(o founding.Obstacles) (causes, absent []string) {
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
		add(gone, "it does not reach %s, which may have "+g.DataAtRisk()+" that the other voters lack")
	default:
		forMajority = append(forMajority, gone...)
	}
	add(forMajority, "the cluster has no majority without %s")
	add(leavers, "several voters stopped together, and %s may have continued apart")
	absent = slices.Concat(gone, forMajority, leavers)
	slices.Sort(absent)
	return causes, slices.Compact(absent)
}

// HasOnlyCopy reports whether removing a member, or a voter that has left, can lose decisions. It
// cannot while there is a leader, which has all of them.
func (g *Group) HasOnlyCopy(node string) bool {
	if !g.data.Limiter.HasStrict() || g.route.Load().isAvailable() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.active {
		return true
	}
	o := g.view.Obstacles()
	if slices.Contains(o.Former, node) {
		return true
	}
	return slices.Contains(o.Leavers, node) || slices.Contains(o.Missing, node) && g.mayLackDecisions(o)
}

// mayLackDecisions reports whether the members in o.Missing may have decisions that the reachable
// ones lack.
func (g *Group) mayLackDecisions(o founding.Obstacles) bool {
	return !o.Covered && !g.neverHadLog()
}

// FirstLogWaitsFor says which nodes keep the cluster from founding its first log. It returns nil if
// none does, or if there has been a log.
func (g *Group) FirstLogWaitsFor() *Outage {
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
		return nil
	}
	return &Outage{Cause: fmt.Sprintf(needsEveryVoter, names(missing)), Absent: missing}
}

// neverHadLog reports whether this node has its cluster's data, and knows of no election of a leader.
func (g *Group) neverHadLog() bool {
	return g.hasData() && !g.saved.Log.Exists() && max(g.own.Term, g.termFile.Term()) == 0
}

// maxNames is the maximum number of nodes that a message lists.
const maxNames = 20

func names(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	return strings.Join(all, ", ")
}

// DataAtRisk names what a missing voter may hold. Only quotas can be topped up.
func (g *Group) DataAtRisk() string {
	for _, l := range g.data.Limiter.InForce().All {
		if l.Strict && l.Window != crdt.NoWindow {
			return "usage and payments (top-ups)"
		}
	}
	return "usage"
}
