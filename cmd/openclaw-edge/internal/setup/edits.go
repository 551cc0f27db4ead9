package setup

import (
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/impact"
	"github.com/openclaw/edge/node/config"
)

// checkEdit keeps a config that would harm a running cluster from replacing the other copies. An
// edit of all copies is deliberate. It warns of a valid edit that customers will notice.
func (g *generator) checkEdit(c *config.Config, name, text string) error {
	old, _, _ := config.Parse(c.File, []byte(g.Config)) // it was valid, but its secrets may be missing here
	isSample := hasSampleLimits(&old)                   // its first edit usually precedes the first start
	var harm string
	switch {
	case len(old.Limits) == 0: // in an encoding that Parse does not read
		return nil
	case c.LimitsVersion < old.LimitsVersion:
		harm = fmt.Sprintf("version %d is older than version %d, which the nodes may already have; to undo an edit, keep the old values and set version: %d",
			c.LimitsVersion, old.LimitsVersion, old.LimitsVersion+1)
	case c.Cluster != old.Cluster:
		harm = fmt.Sprintf("after renaming cluster %s, its nodes would not start with their data", old.Cluster)
	case keysFile(text) != keysFile(g.Config):
		harm = "another gossip.keys_file can split the cluster; rotate the key in the existing file"
	case c.Voters != old.Voters && c.Voters != len(g.Nodes):
		harm = fmt.Sprintf("gossip.voters is %d, but the cluster has %d nodes", c.Voters, len(g.Nodes))
	case len(c.Join) < min(len(old.Join), len(g.Nodes)):
		harm = fmt.Sprintf("gossip.join lists only %d of %d nodes", len(c.Join), len(g.Nodes))
	case reflect.DeepEqual(c.Limits, old.Limits) || c.LimitsVersion > old.LimitsVersion && isSample:
		return nil
	case c.LimitsVersion > old.LimitsVersion:
		for _, w := range append(config.DataWarnings(old.Limits, c.Limits), impact.Warnings(old.Limits, c.Limits)...) {
			g.warn("%s: %s", c.File, w)
		}
		return nil
	case isSample:
		g.warn("%s: the limits have changed; if the nodes already run, set version: 2, and run init again", c.File)
		return nil
	default:
		harm = fmt.Sprintf("running nodes reject changed limits under the same version; set version: %d", old.LimitsVersion+1)
	}
	differs := func(n node) bool {
		other, _ := g.configOf(n)
		return other != text
	}
	return g.object(name, harm, !slices.ContainsFunc(g.before.Nodes, differs))
}

// hasSampleLimits ignores backups, in which the samples of releases differ.
func hasSampleLimits(c *config.Config) bool {
	sample, _, _ := config.Parse(c.File, []byte(exampleLimits))
	for i := range min(len(sample.Limits), len(c.Limits)) {
		sample.Limits[i].Backup = c.Limits[i].Backup
	}
	return c.LimitsVersion == 1 && reflect.DeepEqual(c.Limits, sample.Limits)
}

// keepDifferent reports a copy that differs from the cluster's. A node cannot join with one,
// because the next run would take it for an edit.
func (g *generator) keepDifferent(n node, name string) error {
	err := g.differs(n.file(name))
	if !slices.Contains(g.before.Nodes, n) {
		return err
	}
	g.warn("%v", err)
	g.conflicts[n.file(name)] = true
	return nil
}

func keysFile(config string) string {
	gossip, _ := settingsIn(config)["gossip"].(map[string]any)
	return path.Clean(fmt.Sprint(gossip["keys_file"]))
}
