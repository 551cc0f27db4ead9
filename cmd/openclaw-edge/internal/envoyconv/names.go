package envoyconv

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// overridesLimit is the limit for descriptors that carry a limit override.
const overridesLimit = "envoy-overrides"

// counts reports whether the rule needs a limit in the node config.
func (r *rule) counts() bool { return r.limit != nil && !r.limit.unlimited }

// nameLimits gives each limit a unique name: its domain, followed by its own name or else by its
// descriptor.
func (c *converter) nameLimits() {
	taken := map[string]bool{overridesLimit: true}
	for _, d := range c.domains {
		for _, r := range d.rules {
			if !r.counts() {
				continue
			}
			base := shorten(r.nameParts(d.name), crdt.MaxName-len("-1000"))
			name := base
			for i := 2; taken[name]; i++ {
				name = fmt.Sprintf("%s-%d", base, i)
			}
			r.limit.ours, taken[name] = name, true
			if len(taken) == crdt.MaxLimits+1 {
				c.fail(r.at, "the config needs more than %d limits, including one for limit overrides, which is the maximum", crdt.MaxLimits)
			}
		}
	}
}

func (r *rule) nameParts(domain string) []string {
	parts := []string{cmp.Or(slug(domain), "envoy")}
	if name := slug(r.limit.name); name != "" {
		return append(parts, name)
	}
	for _, e := range r.Match {
		key, value := slug(e.Key), slug(e.Value+e.Pattern)
		if value != "" && (key == value || key == "generic_key" || key == "header_match") { // Envoy's default keys add no information
			key = ""
		}
		parts = append(parts, cmp.Or(strings.Trim(key+"-"+value, "-"), "limit"))
	}
	return slices.Compact(parts)
}

var notInName = regexp.MustCompile(`[^a-z0-9_]+`)

func slug(text string) string {
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(text), "-"), "-")
}

// shorten joins the parts of a name. If that is too long it removes the middle, because the end
// tells similar limits apart.
func shorten(parts []string, size int) string {
	name := strings.Join(parts, ".")
	if len(name) <= size {
		return name
	}
	head, tail := name[:min(len(parts[0]), size/3)], name
	tail = tail[len(tail)-(size-len(head)-1):]
	if i := strings.IndexAny(tail, ".-"); i >= 0 && i < len(tail)/2 { // begin with a whole word
		tail = tail[i+1:]
	}
	return strings.TrimRight(head, "-") + "." + tail
}

// replaced returns the names of the limits that a rule of the domain replaces.
func (c *converter) replaced(d *domain, r *rule) (names []string) {
	if r.limit == nil || len(r.limit.replaces) == 0 {
		return nil
	}
	found := map[string]bool{}
	for _, name := range r.limit.replaces {
		found[name] = false
	}
	for _, other := range d.rules {
		if other.limit == nil {
			continue
		}
		if _, ok := found[other.limit.name]; ok {
			found[other.limit.name] = true
			if other.counts() {
				names = append(names, other.limit.ours)
			}
		}
	}
	if slices.ContainsFunc(r.limit.replaces, func(name string) bool { return !found[name] }) {
		c.warn(r.at, "replaces has a name that no limit of this domain has; that name is omitted")
	}
	return names
}
