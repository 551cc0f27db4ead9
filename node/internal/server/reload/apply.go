package reload

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/webhook"
)

// Applier hands the settings of a reloaded file to the parts of a node. A setting that a flag or a
// Go program has set stays until the file changes it. It is not safe for concurrent use.
type Applier struct {
	Judge     *Judge
	Gossip    *gossip.Gossip
	Webhooks  *webhook.Sender
	Tokens    *jwt.Verifier
	Denials   *denials.Service
	SetVoters func(int)

	SetRatingsLimit func(name string)

	Isolated  bool          // the node has no gossip address
	Voters    int           // Config.Voters, as the file, a flag or a Go program has last set it
	JoinFixed bool          // the join list is not the file's, but that of a flag or a Go program
	Applied   config.Config // the file that the node goes by, except for limits and Envoy's rules
}

// Apply activates a file. Its gossip settings apply even if its version is outdated, as in a region
// that has not copied the newest limits yet, but not if it is rejected for another reason.
func (a *Applier) Apply(c *config.Config, force bool) (warnings []string, err error) {
	next := a.atNextStart(c)
	if err := next.Check(); err != nil {
		return nil, err
	}
	if next.Cluster != a.Judge.Settings.Cluster {
		if err := next.CheckDataDir(); err != nil {
			return nil, err
		}
	}
	file := fileOf(c)
	if err := a.Judge.Limits.Check(file, force); err != nil {
		return nil, err
	}
	if err := a.rotateKeys(c); err != nil {
		return nil, err
	}
	warnings = append(a.applyVoters(c, next), a.applyJoin(c)...)
	return warnings, a.Judge.Limits.Reload(file, force)
}

// ApplyLocal activates the settings that concern only this node, after Apply has accepted the file.
func (a *Applier) ApplyLocal(c *config.Config) (warnings []string) {
	if !reflect.DeepEqual(c.Webhook, a.Applied.Webhook) {
		a.Webhooks.Configure(c.Webhook)
		a.Applied.Webhook = c.Webhook
	}
	if c.JWT != nil || a.Applied.JWT != nil { // an unchanged section gets its keys again
		warnings = a.Tokens.Reload(c.JWT)
		a.Applied.JWT = c.JWT
	}
	if c.RatingsLimit != a.Applied.RatingsLimit {
		warnings = append(warnings, a.applyRatingsLimit(c)...)
	}
	if c.LogDenials != a.Applied.LogDenials {
		a.Denials.SetLogging(c.LogDenials)
		a.Applied.LogDenials = c.LogDenials
	}
	return warnings
}

// applyRatingsLimit applies a changed ratings.limit. Other nodes get the file's limits but not this
// setting, so it warns if theirs may be gone.
func (a *Applier) applyRatingsLimit(c *config.Config) (warnings []string) {
	old := a.Applied.RatingsLimit
	a.SetRatingsLimit(c.RatingsLimit)
	a.Applied.RatingsLimit = c.RatingsLimit
	isKept := slices.ContainsFunc(c.Limits, func(d crdt.Definition) bool { return d.Name == old || slices.Contains(d.Groups, old) })
	if isKept || len(a.Gossip.View().Known) <= 1 {
		return nil
	}
	return []string{fmt.Sprintf("ratings.limit applies only to this node; change it on every node, because one that still names %s responds to votes with 404", old)}
}

// atNextStart returns the node's settings with those changes of a file that are valid only with
// some flags. A reload that accepted a wrong one would leave a node that cannot restart.
func (a *Applier) atNextStart(c *config.Config) *config.Config {
	next := *a.Judge.Settings
	next.Voters = a.Voters
	if c.Voters != a.Applied.Voters && !next.VotersFixed {
		next.Voters = c.Voters
	}
	if !a.JoinFixed && !a.Isolated {
		next.Join = c.Join
	}
	if c.APIRequireToken != a.Applied.APIRequireToken || c.APIAllowAnonymous != a.Applied.APIAllowAnonymous {
		next.APIRequireToken, next.APIAllowAnonymous = c.APIRequireToken, c.APIAllowAnonymous
	}
	if c.Cluster != a.Applied.Cluster {
		next.Cluster = c.Cluster
	}
	if c.TLS.ClientCA != a.Applied.TLS.ClientCA {
		next.TLS.ClientCA = c.TLS.ClientCA
	}
	return &next
}

// rotateKeys activates the gossip keys of a file.
func (a *Applier) rotateKeys(c *config.Config) error {
	keys := a.Applied.GossipKeys
	if len(keys) == 0 || len(c.GossipKeys) == 0 || reflect.DeepEqual(keys, c.GossipKeys) {
		return nil
	}
	if err := a.Gossip.SetKeys(c.GossipKeys); err != nil {
		return err
	}
	a.Applied.GossipKeys = c.GossipKeys
	return nil
}

// applyVoters applies gossip.voters or its default if the file has changed them, and returns a
// warning if a flag prevents that.
func (a *Applier) applyVoters(c, next *config.Config) (warnings []string) {
	if c.Voters != a.Applied.Voters || !slices.Equal(c.Join, a.Applied.Join) {
		a.SetVoters(next.WantedVoters())
	}
	a.Voters, a.Applied.Voters = next.Voters, c.Voters
	if next.VotersFixed && c.Voters != 0 && c.Voters != next.Voters {
		warnings = append(warnings, fmt.Sprintf("gossip.voters: %d has no effect, because --voters or OPENCLAW_VOTERS sets it to %d; restart the node without them",
			c.Voters, next.Voters))
	}
	return warnings
}

// applyJoin applies gossip.join if the file has changed it, and returns a warning if the node does
// not follow the file.
func (a *Applier) applyJoin(c *config.Config) (warnings []string) {
	switch {
	case slices.Equal(c.Join, a.Applied.Join):
		return nil
	case a.Isolated:
		return []string{"gossip.join has no effect, because this node runs without a gossip address"}
	case a.JoinFixed:
		return []string{"gossip.join has no effect, because --join or OPENCLAW_JOIN overrides it"}
	}
	a.Applied.Join = c.Join
	a.Gossip.SetSeeds(c.Join)
	return nil
}
