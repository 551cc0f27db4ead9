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
	Limit string // or group; "": the descriptor is allowed and not counted

	// Charge: hits that a descriptor has of its own are usage that has happened, and count whatever is left.
	Charge bool

	// Prefix makes the rule also match descriptors that have further entries.
	Prefix bool
	// Headers names the request headers that Envoy appends if they are present. One without an entry is absent instead of unknown.
	Headers []string
	// Unlimited makes a rule without a Limit report the largest possible remainder.
	Unlimited bool
	// Replaces names limits and groups. While this rule matches a descriptor of a request, rules with such a Limit do not apply to the others.
	Replaces []string
	// ReportShadow puts a limit in shadow mode into the descriptor's status.
	ReportShadow bool
	// Override makes the rule match every descriptor that carries its own limit, and no other. Match is empty.
	Override bool
}

// EnvoyEntry is one entry of a descriptor.
type EnvoyEntry struct {
	Key   string
	Value string // "": any

	// Pattern is an alternative to Value, in which * matches any run of bytes.
	Pattern string
	// Shared makes all values that match Pattern count as one.
	Shared bool
}

// What a file may say of Envoy. Rules are gone through one by one for every descriptor.
const (
	MaxEnvoyRules   = 1000 // of a file
	MaxEnvoyEntries = 16   // of a rule
	maxEnvoyText    = 255  // bytes of a domain, key or value
)

type envoySchema struct {
	Domains   mapping[[]envoyRuleSchema] `yaml:"domains" doc:"Lists of rules by rate limit domain, with up to 1000 rules in total. The first matching rule applies to a descriptor, and a descriptor that matches no rule is allowed. Domains, entry keys and entry values have 1 to 255 bytes."`
	Overrides at[string]                 `yaml:"overrides" doc:"Name of a limit with 'sized_by: caller'. In the listed domains, a descriptor that carries a limit override uses this limit instead of the rules."`
}

type envoyRuleSchema struct {
	position
	Match        []envoyEntrySchema    `yaml:"match" required:"true" items:"1..16" doc:"The entries of the descriptor. It must have exactly these entries, in this order."`
	Prefix       at[bool]              `yaml:"prefix" default:"false" doc:"Also match descriptors that have further entries after those in 'match'."`
	Headers      oneOrMore[at[string]] `yaml:"headers" doc:"Request headers that Envoy appends to the descriptor with 'skip_if_absent'. For conditions, a listed header without an entry is absent instead of unknown. Requires 'prefix'."`
	Limit        at[string]            `yaml:"limit" doc:"Name of the limit or group to apply. A rule needs exactly one of 'limit', 'exempt' and 'unlimited'."`
	Exempt       at[bool]              `yaml:"exempt" default:"false" doc:"Allow the descriptor without counting it."`
	Unlimited    at[bool]              `yaml:"unlimited" default:"false" doc:"Like 'exempt', but the descriptor's status reports 4294967295 remaining requests."`
	Replaces     oneOrMore[at[string]] `yaml:"replaces" doc:"Limits or groups that other rules of this domain apply. If this rule matches a descriptor, those rules are skipped for all descriptors of the request."`
	ReportShadow at[bool]              `yaml:"report_shadow" default:"false" doc:"Report a limit in shadow mode in the descriptor's status, from which Envoy can generate 'X-RateLimit' headers."`
	Charge       at[bool]              `yaml:"charge" default:"false" doc:"Record the descriptor's 'hits_addend' as usage that has already happened, even if it exceeds the limit. Not allowed for a group."`
}

type envoyEntrySchema struct {
	position
	Key     at[string] `yaml:"key" required:"true" doc:"Key of the descriptor entry."`
	Value   at[string] `yaml:"value" unset:"any value" doc:"Value that the entry must have. A '*' in it is an ordinary character."`
	Pattern at[string] `yaml:"pattern" doc:"Pattern that the value must match, instead of 'value'. Each '*' matches any text, including none and including '/'. Each matching value has its own bucket."`
	Shared  at[bool]   `yaml:"shared" default:"false" doc:"Count all values that match 'pattern' in one bucket."`
}

func (r *reader) envoy(f *fileSchema, c *Config) {
	if f.Envoy == nil {
		return
	}
	c.Envoy = make(map[string][]EnvoyRule, len(f.Envoy.Domains))
	count, names := 0, slices.Concat(namesOf(c.Limits), groupsOf(c.Limits))
	for _, entry := range f.Envoy.Domains {
		domain, list := entry.Name.value, entry.Value
		applied := map[string]bool{}
		for i := range list {
			applied[list[i].Limit.value] = true
		}
		for i := range list {
			in, path := &list[i], fmt.Sprintf("envoy.domains.%s[%d]", domain, i)
			if count++; count > MaxEnvoyRules {
				r.fail(in.position, "%s: too many Envoy rules; the maximum is %d across all domains", path, MaxEnvoyRules)
				return
			}
			if i == 0 && (domain == "" || len(domain) > maxEnvoyText) {
				r.fail(in.position, "%s: the domain must have 1 to %d bytes; use the domain of Envoy's rate limit filter", path, maxEnvoyText)
			}
			r.envoyAction(in, path, names)
			rule := EnvoyRule{Match: r.envoyMatch(in, path), Limit: in.Limit.value, Charge: in.Charge.value, Prefix: in.Prefix.value,
				Unlimited: in.Unlimited.value, Replaces: r.envoyReplaces(in, path, applied), ReportShadow: in.ReportShadow.value, Headers: r.envoyHeaders(in, path)}
			if rule.Charge && slices.Contains(groupsOf(c.Limits), rule.Limit) { // the same hits would be tokens for one limit and requests for another
				r.fail(in.Charge.pos, "%s.charge: applies only to a single limit, and %s is a group; name one limit in this rule, or remove charge", path, rule.Limit)
			}
			r.envoyKeys(in, &rule, c.Limits, path)
			r.envoyAttributes(in, &rule, c.Limits, path)
			r.envoyIdentity(in, &rule, c, path)
			r.envoyCredentials(f, in, &rule, c, path)
			r.envoyMeasure(in, &rule, c.Limits, path)
			for j, earlier := range c.Envoy[domain] {
				if len(rule.Match) > 0 && earlier.Covers(&rule) {
					r.fail(in.position, "%s: unreachable, because rule %d of this domain matches the same descriptors first; move this rule before it if it is more specific, or remove it", path, j)
				}
			}
			c.Envoy[domain] = append(c.Envoy[domain], rule)
		}
	}
	r.envoyOverrides(f.Envoy, c)
}

// envoyAction checks that a rule has exactly one of limit, exempt and unlimited.
func (r *reader) envoyAction(in *envoyRuleSchema, path string, names []string) {
	switch free := in.Exempt.value || in.Unlimited.value; {
	case !free:
		r.refer(in.Limit, in.position, path+".limit", names)
	case in.Limit.set || in.Exempt.value && in.Unlimited.value:
		r.fail(in.position, "%s: a rule can have only one of limit, exempt and unlimited; remove all but one", path)
	case in.Charge.value:
		r.fail(in.Charge.pos, "%s.charge: applies only to a rule with a limit; remove it", path)
	}
}

// envoyReplaces reads the limits that a rule replaces. applied has those that the rules of its domain name.
func (r *reader) envoyReplaces(in *envoyRuleSchema, path string, applied map[string]bool) (names []string) {
	for _, name := range in.Replaces {
		switch {
		case !name.good:
		case name.value == "" || !applied[name.value]:
			r.fail(name.pos, "%s.replaces: no rule of this domain applies %q; use the limit of another rule, or remove it", path, name.value)
		case name.value == in.Limit.value:
			r.fail(name.pos, "%s.replaces: a rule cannot replace its own limit; remove %s", path, name.value)
		}
		names = append(names, name.value)
	}
	return names
}

// envoyOverrides puts the rule for limit overrides first in each domain.
func (r *reader) envoyOverrides(in *envoySchema, c *Config) {
	name := in.Overrides
	if !name.set {
		return
	}
	r.refer(name, name.pos, "envoy.overrides", namesOf(c.Limits))
	if slices.ContainsFunc(c.Limits, func(d crdt.Definition) bool { return d.Name == name.value && (d.MaxRate == crdt.Rate{} || d.Key != "") }) {
		r.fail(name.pos, "envoy.overrides: %s cannot hold limit overrides; name a limit that has sized_by: caller and no key, or remove it", name.value)
	}
	for _, entry := range in.Domains {
		c.Envoy[entry.Name.value] = slices.Insert(c.Envoy[entry.Name.value], 0, EnvoyRule{Limit: name.value, Override: true})
	}
}

// entry returns what was read. A pattern keeps its white space.
func (e *envoyEntrySchema) entry() EnvoyEntry {
	return EnvoyEntry{Key: e.Key.value, Value: e.Value.value, Pattern: e.Pattern.text, Shared: e.Shared.value}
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
		switch {
		case e.Pattern.set && e.Value.set:
			r.fail(e.Pattern.pos, "%s.pattern: an entry can have only one of value and pattern; remove one", path)
		case e.Pattern.good && !envoyText(e.Pattern.text):
			r.fail(e.Pattern.pos, "%s.pattern: must be 1 to %d bytes of UTF-8; remove it to match any value", path, maxEnvoyText)
		case e.Shared.value && !e.Pattern.set:
			r.fail(e.Shared.pos, "%s.shared: applies only to an entry with a pattern; add a pattern, or remove it", path)
		}
		match = append(match, e.entry())
	}
	return match
}

// envoyKeys sees to it that each limit of a group finds its key in the descriptor: by name, or it is the only open entry.
func (r *reader) envoyKeys(in *envoyRuleSchema, rule *EnvoyRule, limits []crdt.Definition, path string) {
	var names []string
	open := 0
	for _, e := range rule.Match {
		names = append(names, e.Key)
		if e.Value == "" && !e.Shared {
			open++
		}
	}
	for i := range limits {
		keys := positionalKeys(&limits[i])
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
		keys := positionalKeys(&limits[i])
		for _, key := range keys {
			if entry := "{key: " + key + "}"; !slices.Contains(names, key) && !slices.Contains(entries, entry) {
				entries = append(entries, entry)
			}
		}
	}
	return strings.Join(entries, ", ")
}

// envoyMeasure reports what one number in a descriptor cannot say.
func (r *reader) envoyMeasure(in *envoyRuleSchema, rule *EnvoyRule, limits []crdt.Definition, path string) {
	amounts, inFlight := map[string]bool{}, false
	for i := range limits {
		if d := &limits[i]; d.Name == rule.Limit || slices.Contains(d.Groups, rule.Limit) {
			amounts[d.Amount], inFlight = true, inFlight || d.InFlight && !d.Shadow
		}
	}
	switch {
	case inFlight:
		r.fail(in.Limit.pos, "%s.limit: %s limits concurrency, but Envoy does not report when a request ends; name a limit or group without in_flight, and use reserve and settle for concurrency limits", path, rule.Limit)
	case len(amounts) > 1:
		r.warn(in.Limit.pos, "%s.limit: the limits in group %s count different units, but a descriptor carries one number; use a separate rule for each limit", path, rule.Limit)
	}
}

func envoyText(s string) bool { return s != "" && len(s) <= maxEnvoyText && utf8.ValidString(s) }
