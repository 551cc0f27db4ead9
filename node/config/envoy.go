package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
)

// EnvoyRule maps the descriptors of one shape to a limit. A descriptor has the shape if it has
// as many entries as Match, with those keys, in that order.
type EnvoyRule struct {
	Match []EnvoyEntry
	Limit string // or group

	// Charge: hits that a descriptor has of its own are usage that has happened, and count whatever is left.
	Charge bool
}

// EnvoyEntry is one entry of a descriptor.
type EnvoyEntry struct {
	Key   string
	Value string // "": any
}

// What a file may say of Envoy. Rules are gone through one by one for every descriptor.
const (
	maxEnvoyRules   = 1000 // of a file
	MaxEnvoyEntries = 16   // of a rule
	maxEnvoyText    = 255  // bytes of a domain, key or value
)

type envoySchema struct {
	Domains mapping[[]envoyRuleSchema] `yaml:"domains" doc:"Lists of rules by rate limit domain, with up to 1000 rules in total. The first matching rule applies to a descriptor, and a descriptor that matches no rule is allowed. Domains, entry keys and entry values have 1 to 255 bytes."`
}

type envoyRuleSchema struct {
	position
	Match  []envoyEntrySchema `yaml:"match" required:"true" items:"1..16" doc:"The entries of the descriptor. It must have exactly these entries, in this order."`
	Limit  at[string]         `yaml:"limit" required:"true" doc:"Name of the limit or group to apply."`
	Charge at[bool]           `yaml:"charge" default:"false" doc:"Record the descriptor's 'hits_addend' as usage that has already happened, even if it exceeds the limit. Not allowed for a group."`
}

type envoyEntrySchema struct {
	position
	Key   at[string] `yaml:"key" required:"true" doc:"Key of the descriptor entry."`
	Value at[string] `yaml:"value" unset:"any value" doc:"Value that the entry must have."`
}

func (r *reader) envoy(f *fileSchema, c *Config) {
	if f.Envoy == nil {
		return
	}
	c.Envoy = make(map[string][]EnvoyRule, len(f.Envoy.Domains))
	count := 0
	for _, entry := range f.Envoy.Domains {
		domain, list := entry.Name.value, entry.Value
		for i := range list {
			in, path := &list[i], fmt.Sprintf("envoy.domains.%s[%d]", domain, i)
			if count++; count > maxEnvoyRules {
				r.fail(in.position, "%s: too many Envoy rules; the maximum is %d across all domains", path, maxEnvoyRules)
				return
			}
			if i == 0 && (domain == "" || len(domain) > maxEnvoyText) {
				r.fail(in.position, "%s: the domain must have 1 to %d bytes; use the domain of Envoy's rate limit filter", path, maxEnvoyText)
			}
			r.refer(in.Limit, in.position, path+".limit", slices.Concat(namesOf(c.Limits), groupsOf(c.Limits)))
			keepWhiteSpace(in.Match, c.Envoy[domain])
			rule := EnvoyRule{Match: r.envoyMatch(in, path), Limit: in.Limit.value, Charge: in.Charge.value}
			if rule.Charge && slices.Contains(groupsOf(c.Limits), rule.Limit) { // the same hits would be tokens for one limit and requests for another
				r.fail(in.Charge.pos, "%s.charge: applies only to a single limit, and %s is a group; name one limit in this rule, or remove charge", path, rule.Limit)
			}
			r.envoyKeys(in, &rule, c.Limits, path)
			r.envoyMeasure(in, &rule, c.Limits, path)
			for j, earlier := range c.Envoy[domain] {
				if len(rule.Match) > 0 && earlier.covers(rule.Match) {
					r.fail(in.position, "%s: unreachable, because rule %d of this domain matches the same descriptors first; move this rule before it if it is more specific, or remove it", path, j)
				}
			}
			c.Envoy[domain] = append(c.Envoy[domain], rule)
		}
	}
}

// keepWhiteSpace restores the white space around keys and values where trimming it makes the rule invalid: an entry would be empty, or an
// earlier rule would shadow this one. The first release never trimmed it, and its configs must still start.
func keepWhiteSpace(entries []envoyEntrySchema, earlier []EnvoyRule) {
	trimmed := make([]EnvoyEntry, len(entries))
	for i, e := range entries {
		trimmed[i] = EnvoyEntry{e.Key.value, e.Value.value}
	}
	shadowed := slices.ContainsFunc(earlier, func(rule EnvoyRule) bool { return rule.covers(trimmed) })
	for i := range entries {
		for _, a := range []*at[string]{&entries[i].Key, &entries[i].Value} {
			if shadowed || a.value == "" {
				a.value = a.text
			}
		}
	}
}

func (r *reader) envoyMatch(in *envoyRuleSchema, path string) (match []EnvoyEntry) {
	if n := len(in.Match); n == 0 || n > MaxEnvoyEntries {
		r.fail(in.position, "%s.match: has %d entries; use 1 to %d, such as `match: [{key: user}]`", path, n, MaxEnvoyEntries)
		return nil
	}
	for i := range in.Match {
		e, path := &in.Match[i], fmt.Sprintf("%s.match[%d]", path, i)
		switch {
		case !e.Key.set:
			r.fail(e.position, "%s.key: missing; add the key of the descriptor entry, such as `key: user`", path)
		case e.Key.good && !envoyText(e.Key.value):
			r.fail(e.Key.pos, "%s.key: must be 1 to %d bytes of UTF-8", path, maxEnvoyText)
		}
		if e.Value.good && !envoyText(e.Value.value) {
			r.fail(e.Value.pos, "%s.value: must be 1 to %d bytes of UTF-8; remove it to match any value", path, maxEnvoyText)
		}
		match = append(match, EnvoyEntry{e.Key.value, e.Value.value})
	}
	return match
}

// envoyKeys sees to it that each limit of a group finds its key in the descriptor: by name, or it is the only open entry.
func (r *reader) envoyKeys(in *envoyRuleSchema, rule *EnvoyRule, limits []crdt.Definition, path string) {
	var names []string
	open := 0
	for _, e := range rule.Match {
		names = append(names, e.Key)
		if e.Value == "" {
			open++
		}
	}
	for i := range limits {
		keys, _ := limits[i].KeyNames()
		if limits[i].Name == rule.Limit && len(keys) > 1 && slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(names, key) }) {
			r.warn(in.Limit.pos, "%s.limit: %s is keyed by %s, but match does not name all of these keys, so its entries are assigned to them by position; give match one entry for each key, with the key's name", path, rule.Limit, strings.Join(keys, ", "))
		}
		if !slices.Contains(limits[i].Groups, rule.Limit) || len(keys) == 1 && open == 1 {
			continue
		}
		for _, key := range keys {
			if !slices.Contains(names, key) {
				r.fail(in.Limit.pos, "%s.limit: limit %s in group %s is keyed by %s, but match has no such entry; add `%s` to match, and configure Envoy to send the same entries",
					path, limits[i].Name, rule.Limit, key, missingEntries(names, rule.Limit, limits))
				return
			}
		}
	}
}

// missingEntries returns, in YAML, the entries that a rule needs in addition to names so that every limit of the group finds its key by name.
func missingEntries(names []string, group string, limits []crdt.Definition) string {
	var entries []string
	for i := range limits {
		if !slices.Contains(limits[i].Groups, group) {
			continue
		}
		keys, _ := limits[i].KeyNames()
		for _, key := range keys {
			if entry := "{key: " + key + "}"; !slices.Contains(names, key) && !slices.Contains(entries, entry) {
				entries = append(entries, entry)
			}
		}
	}
	return strings.Join(entries, ", ")
}

// envoyMeasure warns of what one number in a descriptor cannot say.
func (r *reader) envoyMeasure(in *envoyRuleSchema, rule *EnvoyRule, limits []crdt.Definition, path string) {
	amounts, inFlight := map[string]bool{}, false
	for i := range limits {
		if d := &limits[i]; d.Name == rule.Limit || slices.Contains(d.Groups, rule.Limit) {
			amounts[d.Amount], inFlight = true, inFlight || d.InFlight
		}
	}
	switch {
	case inFlight:
		r.warn(in.Limit.pos, "%s.limit: %s limits concurrency, but Envoy does not report when a request ends; use reserve and settle for concurrency limits", path, rule.Limit)
	case len(amounts) > 1:
		r.warn(in.Limit.pos, "%s.limit: the limits in group %s count different units, but a descriptor carries one number; use a separate rule for each limit", path, rule.Limit)
	}
}

func envoyText(s string) bool { return s != "" && len(s) <= maxEnvoyText && utf8.ValidString(s) }

// covers tells whether every descriptor that has the shape of match has that of the rule too.
func (r *EnvoyRule) covers(match []EnvoyEntry) bool {
	return slices.EqualFunc(r.Match, match, func(ours, theirs EnvoyEntry) bool {
		return ours.Key == theirs.Key && (ours.Value == "" || ours.Value == theirs.Value)
	})
}
