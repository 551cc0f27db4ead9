package config

import (
	"slices"
	"strings"
)

// Accepts reports whether a descriptor entry with the right key and this value matches.
func (e *EnvoyEntry) Accepts(value string) bool {
	if e.Pattern != "" {
		return matchWildcards(e.Pattern, value)
	}
	return e.Value == "" || e.Value == value
}

// Covers reports whether e matches every descriptor entry that other matches.
func (e *EnvoyEntry) Covers(other EnvoyEntry) bool {
	switch {
	case e.Key != other.Key:
		return false
	case other.Value != "":
		return e.Accepts(other.Value)
	case e.Value != "":
		return e.Value == other.Pattern && !strings.Contains(other.Pattern, "*")
	case other.Pattern != "":
		return e.Accepts(other.Pattern) // the pattern is matched as plain text, so each * in it can be matched only by a * in e's pattern
	}
	return e.Accepts("*")
}

// Covers reports whether r matches every descriptor that other matches.
func (r *EnvoyRule) Covers(other *EnvoyRule) bool {
	match := other.Match
	if r.Prefix {
		match = match[:min(len(match), len(r.Match))]
	}
	return (r.Prefix || !other.Prefix) && slices.EqualFunc(r.Match, match, func(ours, theirs EnvoyEntry) bool { return ours.Covers(theirs) })
}

// matchWildcards reports whether value matches a pattern in which * stands for any run of bytes.
// The leftmost occurrence of each literal part is always the best choice, so it never backtracks.
func matchWildcards(pattern, value string) bool {
	literal, pattern, more := strings.Cut(pattern, "*")
	if !more {
		return value == literal
	}
	value, ok := strings.CutPrefix(value, literal)
	for ok {
		if literal, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(value, literal)
		}
		_, value, ok = strings.Cut(value, literal)
	}
	return false
}
