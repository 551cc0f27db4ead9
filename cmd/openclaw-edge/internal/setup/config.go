package setup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/openclaw/edge/node/config"
)

const configFile = "edge.yaml"

const configHead = `# The same on every node. A node's name, addresses and secrets are in the file "environment".
compatibility_level: 2
cluster: %q      # keep it: all stored data belongs to this name
version: 1                 # increase with every change of the limits

`

const exampleLimits = `limits:
  - name: per-ip           # POST /v1/take/per-ip/192.0.2.1
    key: {ip: true}        # one bucket per client address
    capacity: 100          # a burst of 100 requests
    refill_rate: 10        # then 10 per second
    # Who refills in a partition: the majority (quorum), each side its part (share), or each side in full (open).
    on_partition: quorum
    # The backup bucket: what a node admits on top of that while it is cut off. Delete it to deny instead.
    backup: {capacity: 10, refill_rate: 1}
  - {name: votes, capacity: 20, refill_rate: 10/m, backup: {capacity: 5, refill_rate: 5/m}}
ratings: {limit: votes}    # only for the Rating API
`

const configTail = `
# trusted_proxies: [10.0.0.5]   # proxies on other machines, which report their clients' addresses
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
admin: {token_env: OPENCLAW_ADMIN_TOKEN}   # lets Alertmanager turn on backup buckets
%stls: {cert: edge.pem, key: edge.key}

gossip:
%s%s  keys_file: gossip.key
`

func joinList(nodes []node) string   { return "  join: " + addresses(nodes, gossipPort) + "\n" }
func voterCount(nodes []node) string { return fmt.Sprintf("  voters: %d\n", len(nodes)) }

func (g *generator) firstConfig() (string, error) {
	tlsComment := ""
	if g.Settings.NoTLS {
		tlsComment = "# "
		g.warn("without TLS, tokens travel in clear text; set tls in %s, or use a trusted network", configFile)
	}
	persist, err := g.Settings.persist()
	return fmt.Sprintf(configHead, g.Settings.Cluster) + exampleLimits +
		fmt.Sprintf(configTail, tlsComment, joinList(g.Nodes), voterCount(g.Nodes)) + persist, err
}

// configs gives all nodes one config. An edited copy replaces those that are not edited.
func (g *generator) configs() (err error) {
	if g.isNew() {
		if g.Config, err = g.firstConfig(); err != nil {
			return err
		}
	}
	unedited, _ := g.relist(g.Config, joinList, voterCount)
	edits, err := g.editedConfigs(unedited)
	if err != nil {
		return err
	}
	g.Config = unedited
	if len(edits) == 1 {
		g.Config = edits[0]
	}
	if len(edits) > 1 && len(without(g.Nodes, g.before.Nodes)) > 0 {
		return fmt.Errorf("the files %s have different edits; merge them into one and delete the others, so that a new node gets the right config", g.dir.path("*/"+configFile))
	}
	for _, n := range g.recipients() {
		name := n.file(configFile)
		switch text, exists := g.configOf(n); {
		case !exists || text == unedited:
			g.dir.write(name, g.Config, private)
		case text != g.Config:
			if err := g.keepDifferent(n, configFile); err != nil {
				return err
			}
		}
		g.maintain(name, g.Config, joinList, voterCount)
	}
	return nil
}

// recipients includes the nodes that this run removes, because they must learn the lower number of
// voters before they stop.
func (g *generator) recipients() []node {
	return slices.Concat(g.Nodes, without(g.before.Nodes, g.Nodes))
}

// configOf returns a node's config with updated lists, so that the copies can be compared after an
// interrupted run.
func (g *generator) configOf(n node) (text string, exists bool) {
	_, exists = g.dir.read(n.file(configFile))
	text, _ = g.relist(g.dir.readText(n.file(configFile)), joinList, voterCount)
	return text, exists
}

// checkStart fails if this release would not start with the config and a node's listeners. That
// includes a config without edits, which an earlier release may have accepted. It reads the disk,
// where a copy can lack a file that this run restores, so one valid copy is enough.
func (g *generator) checkStart() error {
	var first error
	for _, n := range g.Nodes {
		name := n.file(configFile)
		if g.dir.isWritten(name) {
			continue
		}
		c, _, err := config.ReadWithoutSecrets(g.dir.path(name))
		if err == nil {
			return g.checkListeners(c)
		}
		first = cmp.Or(first, fmt.Errorf("%w\nCorrect %s, and run init again", err, g.dir.path(name)))
	}
	return first
}

func (g *generator) checkListeners(c config.Config) error {
	c.Join = nil // variables can change the gossip settings, which the machines check
	for _, n := range g.Nodes {
		variables := g.dir.readText(n.file(environmentFile))
		own := c
		own.HTTP = cmp.Or(value(variables, "OPENCLAW_HTTP"), c.HTTP)
		own.GRPC = cmp.Or(value(variables, "OPENCLAW_GRPC"), c.GRPC)
		own.Redis = value(variables, "OPENCLAW_REDIS")
		if err := own.Check(); err != nil {
			return err
		}
	}
	return nil
}

// editedConfigs returns the distinct edited configs, and fails if one is invalid or harmful.
func (g *generator) editedConfigs(unedited string) (edits []string, err error) {
	for _, n := range g.before.Nodes {
		text, exists := g.configOf(n)
		if !exists || text == unedited || slices.Contains(edits, text) {
			continue
		}
		c, warnings, err := config.ReadWithoutSecrets(g.dir.path(n.file(configFile)))
		if err != nil {
			return nil, err
		}
		if err := g.checkEdit(&c, n.file(configFile), text); err != nil {
			return nil, err
		}
		g.warnings = append(g.warnings, warnings...)
		edits = append(edits, text)
	}
	return edits, nil
}
