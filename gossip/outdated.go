package gossip

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// Nodes that announce less than MinVersion are turned away; DESIGN.md has the rules.

// minRelease is the release that announces MinVersion.
const minRelease = "270fc67"

// DescribeOutdated says which nodes are too old, and what to do about it.
func DescribeOutdated(nodes []Outdated) (problem, action string) {
	const most = 20
	var names, versions []string
	for _, o := range nodes[:min(len(nodes), most)] {
		names = append(names, o.Node)
		versions = append(versions, fmt.Sprint(o.Version))
	}
	verb, pronoun := "runs", "it"
	if len(nodes) > 1 {
		verb, pronoun = "run", "them"
	}
	problem = fmt.Sprintf("%s %s a release before %s (gossip version %s)",
		strings.Join(names, ", "), verb, minRelease, strings.Join(slices.Compact(versions), ", "))
	return problem, fmt.Sprintf("upgrade %s to %s first, or stop %[1]s", pronoun, minRelease)
}

// outdated returns the nodes that are too old, and that memberlist considers alive. A remembered
// version does not count, because that process may have ended.
func (r *runner) outdated() (nodes []Outdated) {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	for name, n := range r.live {
		if n.version < MinVersion {
			nodes = append(nodes, Outdated{Node: nodeName(name), Version: n.version})
		}
	}
	slices.SortFunc(nodes, func(a, b Outdated) int { return cmp.Or(cmp.Compare(a.Node, b.Node), a.Version-b.Version) })
	return slices.CompactFunc(nodes, func(a, b Outdated) bool { return a.Node == b.Node })
}

// noteOutdated sets the fields of v that concern nodes which are too old.
func (r *runner) noteOutdated(v *View) {
	v.TooOld = r.outdated()
	if !v.LacksCluster {
		return
	}
	if len(v.TooOld) > 0 {
		problem, action := DescribeOutdated(v.TooOld)
		v.PhaseNote = problem + "; " + action
		v.AwaitsUpgrade, v.IsHeldBack = true, true
		return
	}
	// A founder has given itself a vote, so it would serve alone while its cluster is stopped.
	i := slices.IndexFunc(v.Members, func(m Member) bool { return m.IsTooOld })
	if v.Founded && i >= 0 {
		v.PhaseNote = fmt.Sprintf("%s has stopped, and has the data of this node's cluster; start it with %s or later", v.Members[i].Node, minRelease)
		v.AwaitsUpgrade, v.IsHeldBack = true, true
	}
}

// awaitUpgrade keeps a node that lacks a cluster from joining while one is running that is too
// old. It reports whether it has waited.
func (j *joiner) awaitUpgrade(ctx context.Context) (waited bool) {
	for len(j.outdated()) > 0 && j.view().LacksCluster && ctx.Err() == nil {
		waited = true
		j.logOutdated()
		sleep(ctx, joinRetry)
		j.contact(ctx, j.toContact())
	}
	return waited
}

// logOutdated logs each node that is too old once, until it stops.
func (j *joiner) logOutdated() {
	nodes := j.outdated()
	for _, o := range nodes {
		if !slices.Contains(j.logged, o) {
			problem, action := DescribeOutdated([]Outdated{o})
			j.g.cfg.Logger.Warn(problem + "; " + action)
		}
	}
	j.logged = nodes
}
