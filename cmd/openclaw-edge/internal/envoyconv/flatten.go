package envoyconv

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/config"
)

// On each level of its descriptor tree, envoyproxy/ratelimit chooses the exact value, else the
// first matching wildcard, else the key without a value. It never backtracks. Listing the branches
// in that order gives our first-match rules the same precedence. If a descriptor that matches
// nothing in its branch could match a rule of a later branch, an exempt rule is added at the end of
// its branch.

// rule is a rule of the node config. Of the embedded fields, only Match and Prefix are set.
type rule struct {
	config.EnvoyRule
	at    position
	limit *rateLimit // nil: exempt
}

func (c *converter) flatten() {
	count := 0
	for _, d := range c.domains {
		d.rules = c.rulesBelow(&d.root)
		if count += len(d.rules); count > config.MaxEnvoyRules {
			c.tooManyRules(d.rules[len(d.rules)-1].at)
			return
		}
	}
}

// rulesBelow returns the rules for the subtree below parent. Their Match lists start at parent's
// children.
func (c *converter) rulesBelow(parent *node) (rules []rule) {
	children := c.byPrecedence(parent.children)
	branches := make([][]rule, len(children))
	for i, n := range children {
		if n.limit != nil || len(n.children) == 0 {
			branches[i] = []rule{{at: n.at, limit: n.limit}}
		}
		branches[i] = append(branches[i], c.rulesBelow(n)...)
	}
	for i, n := range children {
		var reachable []rule
		for j := i + 1; j < len(children); j++ {
			if mayOverlap(n.entry, children[j].entry) {
				reachable = append(reachable, branches[j]...)
			}
		}
		for _, r := range endBranch(branches[i], reachable, n.at) {
			r.Match = slices.Concat([]config.EnvoyEntry{n.entry}, r.Match)
			rules = append(rules, r)
		}
	}
	return rules
}

// byPrecedence returns the reachable siblings in the order in which envoyproxy/ratelimit tries
// them, grouped by key.
func (c *converter) byPrecedence(siblings []*node) (ordered []*node) {
	var wildcards []config.EnvoyEntry
	firstOfKey := map[string]int{}
	hidden := func(n *node) bool {
		return slices.ContainsFunc(wildcards, func(e config.EnvoyEntry) bool { return e.Covers(n.entry) })
	}
	for i, n := range siblings {
		firstOfKey[n.entry.Key] = cmp.Or(firstOfKey[n.entry.Key], i+1)
		switch {
		case n.entry.Pattern == "":
		case hidden(n): // an earlier wildcard covers this one, which then matches only a value equal to its pattern's text
			c.warn(n.at, "an earlier wildcard hides this one, so it applies only to its literal text, as in envoyproxy/ratelimit")
			n.entry = config.EnvoyEntry{Key: n.entry.Key, Value: n.entry.Pattern}
		default:
			wildcards = append(wildcards, n.entry)
		}
	}
	for _, n := range siblings {
		if rank(n.entry) == anyValue && hidden(n) {
			c.warn(n.at, "this descriptor is omitted, because a wildcard beside it matches every value")
			continue
		}
		ordered = append(ordered, n)
	}
	slices.SortStableFunc(ordered, func(a, b *node) int {
		return cmp.Or(cmp.Compare(firstOfKey[a.entry.Key], firstOfKey[b.entry.Key]), cmp.Compare(rank(a.entry), rank(b.entry)))
	})
	return ordered
}

const (
	exactValue = iota
	wildcard
	anyValue
)

func rank(e config.EnvoyEntry) int {
	switch {
	case e.Value != "":
		return exactValue
	case e.Pattern != "":
		return wildcard
	}
	return anyValue
}

// mayOverlap reports whether a value can match both an entry and one of lower precedence.
func mayOverlap(first, later config.EnvoyEntry) bool {
	if first.Value != "" {
		return later.Covers(first)
	}
	a, _, _ := strings.Cut(first.Pattern, "*")
	b, _, _ := strings.Cut(later.Pattern, "*")
	return first.Key == later.Key && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

// endBranch returns the rules of a branch. It appends an exempt rule if a descriptor that enters
// the branch could otherwise fall through to a limit in the parameter later, which holds the rules
// of the overlapping branches that follow.
func endBranch(branch, later []rule, at position) []rule {
	var end *rule
	for i := range later {
		l := &later[i]
		if l.limit == nil || slices.ContainsFunc(branch, func(r rule) bool { return r.Covers(&l.EnvoyRule) }) {
			continue
		}
		end = (&rule{at: at})
		if len(l.Match) > 0 {
			end.Prefix = true
			break
		}
	}
	switch {
	case end == nil:
		return branch
	case len(branch) == 1 && len(branch[0].Match) == 0 && branch[0].limit == nil: // the new rule includes this one
		return []rule{*end}
	}
	return append(slices.Clip(branch), *end)
}
