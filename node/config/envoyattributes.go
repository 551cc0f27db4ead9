package config

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// envoyHeaders reads the optional headers of a rule.
func (r *reader) envoyHeaders(in *envoyRuleSchema, path string) (names []string) {
	if len(in.Headers) > 0 && !in.Prefix.value {
		r.fail(in.position, "%s.headers: the rule would not match a descriptor that has these headers; add `prefix: true`", path)
	}
	for _, name := range in.Headers {
		if name.good && (!envoyText(name.value) || strings.ContainsAny(name.value, ":, \t")) {
			r.fail(name.pos, "%s.headers: %q is not a header name; write a list such as [X-User-ID, Cookie]", path, name.value)
		}
		names = append(names, name.value)
	}
	return names
}

// envoyAttributes warns about limits whose conditions or key need an entry that the rule does not
// declare.
func (r *reader) envoyAttributes(in *envoyRuleSchema, rule *EnvoyRule, limits []crdt.Definition, path string) {
	for i := range limits {
		d := &limits[i]
		if d.Name != rule.Limit && !slices.Contains(d.Groups, rule.Limit) {
			continue
		}
		if missing := strings.Join(slices.DeleteFunc(conditionHeaders(d), rule.declares), ", "); missing != "" {
			r.warn(in.Limit.pos, "%s.limit: %s has a condition on the header %s, which is unknown in a descriptor without that entry, so the limit also applies to other requests; have Envoy send it, and set `prefix: true, headers: [%s]`",
				path, d.Name, missing, missing)
		}
		names, places := d.KeyNames()
		if len(names) != 1 || rule.declares(names[0]) || !rule.dividesByAddress() {
			continue
		}
		switch part := key.ParsePart(places[0]); {
		case part.Source == key.Header && !rule.declares(part.Field):
			r.warn(in.Limit.pos, "%s.limit: %s is keyed by the header %s, but counts by remote_address in a descriptor without that entry; have Envoy send it, and set `prefix: true, headers: [%s]`",
				path, d.Name, part.Field, part.Field)
		case part.Source == key.Query, part.Source == key.Cookie:
			r.warn(in.Limit.pos, "%s.limit: %s is keyed by %s, but counts by remote_address in a descriptor without that entry; have Envoy send its value as a descriptor, and give the limit a rule with `match: [{key: %s}]`",
				path, d.Name, names[0], names[0])
		}
	}
}

// conditionHeaders returns the headers that a limit's conditions read, each once.
func conditionHeaders(d *crdt.Definition) (names []string) {
	for _, c := range d.AllConditions() {
		for _, h := range c.Headers {
			names = append(names, h.Name)
		}
		if len(c.Cookies) > 0 {
			names = append(names, "cookie")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// declares reports whether Match or Headers names an entry.
func (r *EnvoyRule) declares(name string) bool {
	return slices.ContainsFunc(r.Match, func(e EnvoyEntry) bool { return strings.EqualFold(e.Key, name) }) ||
		slices.ContainsFunc(r.Headers, func(header string) bool { return strings.EqualFold(header, name) })
}

// dividesByAddress reports whether the client address is the only entry whose values have separate
// buckets.
func (r *EnvoyRule) dividesByAddress() bool {
	open := slices.DeleteFunc(slices.Clone(r.Match), func(e EnvoyEntry) bool { return e.Value != "" || e.Shared })
	return len(open) == 1 && open[0].Key == "remote_address"
}
