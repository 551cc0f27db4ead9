package config

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/openclaw/edge/node/internal/settings/compat"
)

// failByRule reports something that releases accept. It is an error if the file's level enforces
// the rule, and otherwise one of Config.LevelWarnings.
func (r *reader) failByRule(rule compat.Rule, pos position, format string, args ...any) {
	if rule.RejectedAt(r.level) {
		r.fail(pos, format, args...)
		return
	}
	r.levelWarnings = append(r.levelWarnings, r.say(pos, "warning: %s. Compatibility level %d rejects this", fmt.Sprintf(format, args...), rule))
}

// LevelWarnings describes what is valid in the file, but would make a node at compatibility level 2
// reject it. It leaves out Mistakes, which are among the warnings of Read. A node does not log
// these warnings, so that an upgrade adds none to its log.
func (c *Config) LevelWarnings() []string { return slices.Clone(c.levelWarnings) }

// checkHostBits reports a network with bits beyond its prefix, which usually means that the length
// has lost a digit.
func (r *reader) checkHostBits(a at[string], path string) {
	network, err := netip.ParsePrefix(a.value)
	if err == nil && network != network.Masked() {
		r.failByRule(compat.HostBits, a.pos, "%s: %s has bits beyond its prefix, so it covers all of %s; correct the address or the length",
			path, a.value, network.Masked())
	}
}
