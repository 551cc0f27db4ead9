package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// failAtLevel2 reports something that releases accept. It is an error from compatibility level 2 on, and otherwise one of Config.LevelWarnings.
func (r *reader) failAtLevel2(pos position, format string, args ...any) {
	if r.level >= 2 {
		r.fail(pos, format, args...)
		return
	}
	r.levelWarnings = append(r.levelWarnings, r.say(pos, "warning: %s. Compatibility level 2 rejects this", fmt.Sprintf(format, args...)))
}

// LevelWarnings describes what is valid in the file, but would make a node at compatibility level 2 reject it. It leaves out Mistakes, which are
// among the warnings of Read. A node does not log these warnings, so that an upgrade adds none to its log.
func (c *Config) LevelWarnings() []string { return slices.Clone(c.levelWarnings) }

// checkHostBits reports a network with bits beyond its prefix, which usually means that the length has lost a digit.
func (r *reader) checkHostBits(a at[string], path string) {
	network, err := netip.ParsePrefix(a.value)
	if err == nil && network != network.Masked() {
		r.failAtLevel2(a.pos, "%s: %s has bits beyond its prefix, so it covers all of %s; correct the address or the length", path, a.value, network.Masked())
	}
}

// lacksVoters reports whether a node would join others and vote, without knowing how many voters there are.
func (c *Config) lacksVoters() bool { return len(c.Join) > 0 && !c.NoVote && c.Voters == 0 }
