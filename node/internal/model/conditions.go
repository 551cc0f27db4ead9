package model

import (
	"net/url"
	"path"
	"slices"
	"strings"
)

// Attributes describes the HTTP request that a proxy or a middleware asks about.
type Attributes struct {
	Method, Host, Path string            // "": not supplied
	Headers            map[string]string // no entry: not supplied; "": the request lacks it
}

// Condition is one entry of when or unless. All its fields must match, each with any of its values.
type Condition struct {
	Methods, Hosts, Paths []string
	Present               []string            // headers that must not be empty
	Equal                 map[string][]string // by header
}

// AppliesTo reports whether the limit takes part in a request. An attribute that was not supplied never lets a request skip it.
func (l Limit) AppliesTo(a *Attributes) bool {
	if a == nil {
		return true
	}
	anyOf := func(conditions []Condition, ifMissing bool) bool {
		return slices.ContainsFunc(conditions, func(c Condition) bool { return c.matches(a, ifMissing) })
	}
	return (l.When == nil || anyOf(l.When, true)) && !anyOf(l.Unless, false)
}

func (c Condition) matches(a *Attributes, ifMissing bool) bool {
	field := func(patterns []string, value string, matches func(pattern, value string) bool) bool {
		if patterns == nil || value == "" {
			return patterns == nil || ifMissing
		}
		return slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, value) })
	}
	for name, values := range c.Equal {
		if value, supplied := a.Headers[name]; !slices.Contains(values, value) && (supplied || !ifMissing) {
			return false
		}
	}
	for _, name := range c.Present {
		if value, supplied := a.Headers[name]; value == "" && (supplied || !ifMissing) {
			return false
		}
	}
	return field(c.Methods, a.Method, strings.EqualFold) && field(c.Hosts, a.Host, matchesHost) && field(c.Paths, a.Path, matchesPath)
}

func matchesHost(pattern, host string) bool {
	host, _, _ = strings.Cut(strings.ToLower(host), ":")
	matched, _ := path.Match(pattern, host)
	return matched
}

// matchesPath compares a pattern with the path that the most lenient server would serve.
func matchesPath(pattern, requested string) bool {
	decoded, _ := url.PathUnescape(requested)
	cleaned := path.Clean(strings.ToLower(decoded))
	if prefix, ok := strings.CutSuffix(pattern, "/**"); ok {
		return strings.HasPrefix(cleaned+"/", prefix+"/")
	}
	matched, _ := path.Match(pattern, cleaned)
	return matched
}
