package model

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Attributes describes the HTTP request that a proxy or a middleware asks about.
type Attributes struct {
	Method, Host, Path string            // empty if not supplied
	Headers            map[string]string // a missing entry was not supplied; an empty value means that the request lacks the header
	Query, Cookies     map[string]string // like Headers; the query is supplied only with the path
}

// Condition is one entry of when or unless. All its fields must match, each with any of its values.
type Condition struct {
	Methods, Hosts, Paths []string
	Present               []string            // headers that must not be empty
	Equal                 map[string][]string // by header
	Query, Cookies        map[string][]string // by name; without values, the parameter must not be empty

	// Regular expressions. Those for the host and the path are further alternatives to Hosts and Paths.
	HostExpression, PathExpression string
	HeaderExpressions              map[string]string
}

// AppliesTo reports whether the limit takes part in a request. An attribute that was not supplied
// never lets a request skip it.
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
	field := func(patterns []string, expression, value string, matches func(pattern, value string) bool) bool {
		if unset := patterns == nil && expression == ""; unset || value == "" {
			return unset || ifMissing
		}
		return expression != "" && regexp.MustCompile(expression).MatchString(value) ||
			slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, value) })
	}
	query := a.Query
	if a.Path == "" {
		query = nil
	}
	if !matchesParameters(c.Query, query, ifMissing) || !matchesParameters(c.Cookies, a.Cookies, ifMissing) {
		return false
	}
	for name, expression := range c.HeaderExpressions {
		if value, supplied := a.Headers[name]; !regexp.MustCompile(expression).MatchString(value) && (supplied || !ifMissing) {
			return false
		}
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
	host, _, _ := strings.Cut(strings.ToLower(a.Host), ":")
	return field(c.Methods, "", a.Method, strings.EqualFold) && field(c.Hosts, c.HostExpression, host, matchesHost) &&
		field(c.Paths, c.PathExpression, servedPath(a.Path), matchesPath)
}

func matchesParameters(wanted map[string][]string, sent map[string]string, ifMissing bool) bool {
	for name, values := range wanted {
		value, supplied := sent[name]
		if matches := value != "" && (values == nil || slices.Contains(values, value)); !matches && (supplied || !ifMissing) {
			return false
		}
	}
	return true
}

func matchesHost(pattern, host string) bool {
	matched, _ := path.Match(pattern, host)
	return matched
}

// servedPath returns the path that the most lenient server would serve.
func servedPath(requested string) string {
	if requested == "" {
		return ""
	}
	decoded, _ := url.PathUnescape(requested)
	return path.Clean(strings.ToLower(decoded))
}

func matchesPath(pattern, cleaned string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "/**"); ok {
		return strings.HasPrefix(cleaned+"/", prefix+"/")
	}
	matched, _ := path.Match(pattern, cleaned)
	return matched
}
