package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

const (
	// maxVoters is the size of the largest supported cluster. The schema of gossip.voters has the
	// same bound.
	maxVoters = 100

	// minCountedJoin is the length from which a join list is taken to name every voter. A shorter
	// one may be a seed, or one name for many nodes.
	minCountedJoin = 3
)

// UnknownVoters is a value of Config.Voters for tests. It lets a node join without knowing the size
// of its cluster, which otherwise only a node without a join list does.
const UnknownVoters = math.MinInt

var errNoVoters = errors.New("gossip.voters: missing, and a join list with fewer than three addresses does not tell how large the cluster is; " +
	"set it to the number of voting nodes in all regions, or pass --voters")

// WantedVoters returns how many voters the cluster is meant to have, or 0 if that is unknown. It is
// Voters, or else the number of addresses in a join list of three or more.
func (c *Config) WantedVoters() int {
	if c.Voters != 0 {
		return max(c.Voters, 0)
	}
	addresses := slices.Compact(slices.Sorted(slices.Values(c.Join)))
	if len(addresses) < minCountedJoin {
		return 0
	}
	return min(len(addresses), maxVoters)
}

// checkVoters rejects a voter that would join others without knowing how many there are. Two of
// them with new disks could found a second cluster, and repeat what the first has allowed.
func (c *Config) checkVoters() error {
	switch {
	case c.Voters == UnknownVoters:
		return nil
	case c.Voters < 0 || c.Voters > maxVoters:
		return fmt.Errorf("--voters %d: use the number of voting nodes in all regions, from 1 to %d", c.Voters, maxVoters)
	case len(c.Join) > 0 && !c.NoVote && c.WantedVoters() == 0:
		return errNoVoters
	}
	return nil
}
