package config

import (
	"fmt"
	"path/filepath"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/persist/segment"
)

// requireClusterName rejects a shared store under the default name. A node merges all values that
// have its cluster's name, so staging would write into production.
func (r *reader) requireClusterName(f *fileSchema, c *Config) {
	const problem = "%s: requires a cluster name, because clusters of the same name merge their data in a shared store; " +
		"to keep the data of an existing cluster, add `cluster: %s` at the top level; give a new cluster a name that no other has"
	switch {
	case f.Cluster.set:
	case c.Persist.Backend == BackendCloudflare:
		r.fail(f.Persist.KV.position, problem, "persist.kv", c.Cluster)
	case c.Persist.RedisURL != "":
		r.fail(f.Persist.Redis.position, problem, "persist.redis", c.Cluster)
	}
}

// CheckDataDir returns an error if DataDir belongs to a cluster of another name, whose data the node
// would not load. It changes nothing, and ignores files that it cannot read.
func (c *Config) CheckDataDir() error {
	owner := c.dataDirOwner()
	if owner == "" || owner == c.Cluster {
		return nil
	}
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		dir = c.DataDir
	}
	return fmt.Errorf("the data directory %s belongs to cluster %q, but this node is configured for cluster %q; "+
		"to keep the data, write \"cluster: %s\" in the config file; to start without it, move the directory away, or pass another --data-dir",
		dir, owner, c.Cluster, owner)
}

// dataDirOwner returns the name of the cluster that DataDir belongs to, or "" if it has none. The
// roster decides, because a rename under an earlier release has left snapshots of both names.
func (c *Config) dataDirOwner() (owner string) {
	if c.DataDir == "" {
		return ""
	}
	if name := gossip.RosterCluster(c.DataFile("roster")); name != "" {
		return name
	}
	for value := range disk.Values(c.DataFile("snapshots")) {
		if s, err := segment.Decode(value); err == nil {
			owner = s.Cluster
		}
		if owner == c.Cluster {
			break
		}
	}
	return owner
}
