package config

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// envoyIdentity warns about limits whose claims or address conditions need an entry that the rule
// does not declare.
func (r *reader) envoyIdentity(in *envoyRuleSchema, rule *EnvoyRule, c *Config, path string) {
	var limits []*crdt.Definition
	for i := range c.Limits {
		if d := &c.Limits[i]; d.Name == rule.Limit || slices.Contains(d.Groups, rule.Limit) {
			limits = append(limits, d)
		}
	}
	hasNetworks := func(c crdt.Condition) bool { return len(c.Networks) > 0 }
	hasVerifiedValue := slices.ContainsFunc(limits, rule.declaresClaimKey)
	for _, d := range limits {
		if slices.ContainsFunc(d.AllConditions(), hasNetworks) && !rule.declares("remote_address") {
			r.warn(in.Limit.pos, "%s.limit: %s has a condition on the address, which is unknown in a descriptor without remote_address, so the limit also applies to other requests; have Envoy send that entry", path, d.Name)
		}
		if c.JWT == nil || !usesClaims(d) || hasVerifiedValue {
			continue
		}
		if header := c.JWT.carrier(); !rule.declares(header) {
			r.warn(in.Limit.pos, "%s.limit: %s uses a claim, which is unknown in a descriptor without the header %s; have Envoy send it, and set `prefix: true, headers: [%s]`", path, d.Name, header, header)
		}
	}
}

// declaresClaimKey reports whether the rule has an entry that is named like a claim in a limit's key.
func (r *EnvoyRule) declaresClaimKey(d *crdt.Definition) bool {
	names, _ := d.KeyNames()
	for i, part := range keyParts(d) {
		if part.Source == key.Claim && r.declares(names[i]) {
			return true
		}
	}
	return false
}

// positionalKeys returns the names of the parts of a limit's key that Envoy must send as descriptor
// entries. If the key has a claim, the claims come from the token and the address from
// remote_address, so those parts are left out.
func positionalKeys(d *crdt.Definition) (needed []string) {
	names, _ := d.KeyNames()
	if !hasClaimKey(d) {
		return names
	}
	for i, part := range keyParts(d) {
		if part.Source != key.Claim && part.Source != key.IP {
			needed = append(needed, names[i])
		}
	}
	return needed
}
