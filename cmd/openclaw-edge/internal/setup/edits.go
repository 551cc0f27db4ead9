package setup

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/openclaw/edge/node/config"
)

// checkEdit keeps a config that would harm a running cluster from replacing the other copies. An edit of all copies is deliberate.
func (g *generator) checkEdit(c *config.Config, text string) error {
	old, _, _ := config.Parse(c.File, []byte(g.Config)) // it was valid, but its secrets may be missing here
	example, _, _ := config.Parse(c.File, []byte(exampleLimits))
	var harm string
	switch {
	case len(old.Limits) == 0: // in an encoding that Parse does not read
		return nil
	case c.LimitsVersion < old.LimitsVersion:
		harm = fmt.Sprintf("version %d is older than the cluster's version %d", c.LimitsVersion, old.LimitsVersion)
	case c.Cluster != old.Cluster:
		harm = fmt.Sprintf("renaming cluster %s sets all its data aside", old.Cluster)
	case c.Voters != old.Voters && c.Voters != len(g.Nodes):
		harm = fmt.Sprintf("gossip.voters is %d, but the cluster has %d nodes", c.Voters, len(g.Nodes))
	case len(c.Join) < min(len(old.Join), len(g.Nodes)):
		harm = fmt.Sprintf("gossip.join lists only %d of %d nodes", len(c.Join), len(g.Nodes))
	case c.LimitsVersion > old.LimitsVersion || reflect.DeepEqual(c.Limits, old.Limits):
		return nil
	case old.LimitsVersion == 1 && reflect.DeepEqual(old.Limits, example.Limits): // the first edit usually precedes the first start
		g.warn("%s: the limits have changed; if the nodes already run, set version: 2, and run init again", c.File)
		return nil
	default:
		harm = fmt.Sprintf("running nodes reject changed limits under the same version; set version: %d", old.LimitsVersion+1)
	}
	differs := func(n node) bool {
		other, _ := g.configOf(n)
		return other != text
	}
	if slices.ContainsFunc(g.before.Nodes, differs) {
		return fmt.Errorf("%s: %s\nCorrect the file, or delete it to restore it. If the change is deliberate, make it in every node's directory", c.File, harm)
	}
	g.warn("%s: %s", c.File, harm)
	return nil
}

// keepDifferent reports a copy that differs from the cluster's. A node cannot join with one, because the next run would take it for an edit.
func (g *generator) keepDifferent(n node, name string) error {
	err := fmt.Errorf("%s differs from the other nodes' copy, and keeps its edits; to replace it, delete it and run init again", g.dir.path(n.file(name)))
	if !slices.Contains(g.before.Nodes, n) {
		return err
	}
	g.warn("%v", err)
	return nil
}
