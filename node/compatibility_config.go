package node

import (
	"cmp"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/mistake"
	"github.com/openclaw/edge/node/limiter"
)

// What compatibility level 2 rejects in a valid config file, given the node's flags and state. The level of that file decides, not the active one.

// mistakesAtStart returns what puts the file on trial (see package agreement). saved holds the limits of the previous run, and may be nil.
func (n *Node) mistakesAtStart(saved *crdt.Set) []mistake.Mistake {
	file := cmp.Or(n.cfg.File, "Config.Limits")
	possible := []mistake.Mistake{mistake.RemovedPlan(file)}
	if n.cfg.Voters > 1 || n.cfg.NoVote { // a single node applies any version
		possible = append(possible, mistake.ReusedVersion(file))
	}
	isSuspect := len(n.cfg.Join) > 0 || n.cfg.Voters > 1 // without saved limits, only the peers can tell
	if saved != nil {
		isSuspect = mistake.Check(possible, mistake.Working{Set: saved}, n.InForce().Set) != nil
	}
	if !n.rejectsMistakes() || !isSuspect {
		return n.cfg.Mistakes
	}
	return slices.Concat(n.cfg.Mistakes, possible)
}

// mistakesOnReload returns what the file's limits are checked for. An outdated file removes no plan, and its gossip settings must still apply.
func (r *reloader) mistakesOnReload(c *config.Config, force bool) []mistake.Mistake {
	limits := limiter.AgreementOf(r.node.Limiter)
	isOutdated := !force && len(limits.View().Members) > 1 && c.LimitsVersion <= limits.Newest().Edition.Version()
	if c.CompatibilityLevel < 2 || isOutdated {
		return c.Mistakes
	}
	return []mistake.Mistake{mistake.RemovedPlanInUse(c.File)} // at this level, the parser leaves no others
}

// checkVoters rejects a file that would leave a voter with a join list but without gossip.voters. Caller holds mu.
func (r *reloader) checkVoters(c *config.Config) error {
	n := r.node
	if c.CompatibilityLevel < 2 || n.cfg.NoVote || n.isolated() {
		return nil
	}
	join, voters := c.Join, n.voters()
	if r.joinFixed {
		join = n.cfg.Join
	}
	if c.Voters != r.applied.Voters && !n.cfg.VotersFixed {
		voters = c.Voters
	}
	if len(join) > 0 && voters == 0 {
		return mistake.ErrNoVoters
	}
	return nil
}
