package setup

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

// copiedNodes returns the nodes whose files are among the entries of the directory.
func (g *generator) copiedNodes(entries []fs.DirEntry) (nodes []node) {
	for _, entry := range entries {
		if host, err := parseHost(entry.Name()); err != nil || host != entry.Name() || !entry.IsDir() {
			continue
		}
		n := node{Host: entry.Name()}
		n.Region = value(g.dir.readText(n.file(environmentFile)), "OPENCLAW_REGION")
		if _, exists := g.dir.read(n.file(configFile)); exists && n.Region != "" {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// recoverState rebuilds the state of a lost directory from files that were copied back from the
// machines. It has no history, so nothing is deployed.
func (g *generator) recoverState(copied []node) (err error) {
	first := copied[0]
	s := state{Settings: g.options.Settings}
	s.Config, _ = g.dir.read(first.file(configFile))
	for _, n := range copied {
		if text, _ := g.dir.read(n.file(configFile)); text != s.Config {
			return fmt.Errorf("%s and %s differ; delete the outdated one, and copy the other in its place",
				g.dir.path(first.file(configFile)), g.dir.path(n.file(configFile)))
		}
	}
	c, _, err := config.ReadWithoutSecrets(g.dir.path(first.file(configFile)))
	if err != nil {
		return err
	}
	if s.Nodes, err = g.members(copied, &c); err != nil {
		return err
	}
	port, _ := strconv.Atoi(value(g.dir.readText(first.file(environmentFile)), "OPENCLAW_METRICS_PORT"))
	_, hasCA := g.dir.read(first.file(caFile))
	s.Settings.Cluster = c.Cluster
	s.Settings.MetricsPort = cmp.Or(port, config.Default().MetricsPort)
	s.Settings.NoTLS = !hasCA
	s.Names = g.commonNames(copied)
	g.before = s
	return nil
}

// members adds the members whose machines are lost too, which the command line names, and restores
// the order of the lists.
func (g *generator) members(copied []node, c *config.Config) ([]node, error) {
	given, err := parseNodes(g.options.Nodes)
	if err != nil {
		return nil, err
	}
	place := func(n node) int { return slices.Index(c.Join, n.address(gossipPort)) }
	nodes := slices.Concat(copied, slices.DeleteFunc(given, func(n node) bool { return place(n) < 0 || indexOf(copied, n.Host) >= 0 }))
	slices.SortStableFunc(nodes, func(a, b node) int { return place(a) - place(b) })
	if len(nodes) != c.Voters {
		return nil, fmt.Errorf("%s has the files of %d nodes, but its config has %d voters (%s); copy the files of each, and name a lost one as REGION=HOST",
			g.dir.root, len(copied), c.Voters, strings.Join(c.Join, ", "))
	}
	return nodes, nil
}

// commonNames returns the names that all certificates have besides a node's own.
func (g *generator) commonNames(nodes []node) (names []string) {
	for i, n := range nodes {
		cert, err := g.certificate(n.file(certFile))
		if err != nil {
			return nil
		}
		if i == 0 {
			names = namesIn(cert)
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			return name == n.Host || tools.IsLoopback(name) || !slices.Contains(namesIn(cert), name)
		})
	}
	return names
}
