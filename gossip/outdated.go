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

// noteOutdated sets the fields of v that concern nodes which are too old. A node waits for their
// upgrade if it has not joined yet. So does a founder that is still alone, and has met another
// cluster, as does a seed that has lost its disk.
func (r *runner) noteOutdated(v *View) {
	v.TooOld = r.outdated()
	if len(v.TooOld) == 0 {
		return
	}
	hasPeer := slices.ContainsFunc(v.Members, func(m Member) bool { return m.Node != v.Self && !m.ProvenAt.IsZero() })
	if v.Phase == Joining || v.MetCluster && !hasPeer {
		problem, action := DescribeOutdated(v.TooOld)
		v.AwaitsUpgrade, v.IsHeldBack = true, true
		v.PhaseNote = problem + "; " + action
	}
}

// awaitUpgrade returns once no node is running that is too old, and reports whether there was one.
func (j *joiner) awaitUpgrade(ctx context.Context) (waited bool) {
	for len(j.outdated()) > 0 && ctx.Err() == nil {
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
