package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// expressionMistake is a form of regular expression that is valid, but does not do what its author
// expects.
type expressionMistake struct {
	form   *regexp.Regexp
	advice string
}

var (
	delimited = expressionMistake{
		regexp.MustCompile(`^/.+/[gimsu]*i[gimsu]*$`),
		"has the delimiters of another language; remove them, and start it with (?i) to ignore case",
	}
	pathMistakes = []expressionMistake{
		{regexp.MustCompile(`^(\(\?i\))?\^\w`), "never matches, because a path starts with a slash"},
		{regexp.MustCompile(`\\\?`), "sees the path without its query; use the field query"},
		{regexp.MustCompile(`%[0-9][0-9A-Fa-f]`), "sees the decoded path, so write it without percent-encoding"},
	}
	hostMistakes = []expressionMistake{delimited, {regexp.MustCompile(`^[^\[]*[^?i]:(\d|\\d|\[0-9)`), "sees the host without its port"}}
	unanchored   = expressionMistake{regexp.MustCompile(`^[^^$]*$`), "also exempts every path that contains this text; anchor it with ^ and $"}

	commonMethods = strings.Fields("CONNECT DELETE GET HEAD OPTIONS PATCH POST PUT TRACE")
)

// adviseOnCondition warns about values that probably never match, or that exempt more than was
// intended.
func (r *reader) adviseOnCondition(c *crdt.Condition, pos position, path string, exempts bool) {
	check := func(field string, sources []string, mistakes ...expressionMistake) {
		for _, source := range sources {
			if i := slices.IndexFunc(mistakes, func(m expressionMistake) bool { return m.form.MatchString(source) }); i >= 0 {
				r.warn(pos, "%s.%s: the expression '%s' %s", path, field, source, mistakes[i].advice)
			}
		}
	}
	check("host", c.HostExpressions, hostMistakes...)
	check("path", c.PathExpressions, pathMistakes...)
	if exempts {
		check("path", c.PathExpressions, unanchored)
	}
	for _, h := range c.Headers {
		check("header", h.Expressions, delimited)
	}
	for _, method := range c.Methods {
		if i := slices.IndexFunc(commonMethods, func(m string) bool { return m != method && sortedLetters(m) == sortedLetters(method) }); i >= 0 {
			r.warn(pos, "%s.method: %s is not a standard method; did you mean %s?", path, method, commonMethods[i])
		}
	}
}

func sortedLetters(text string) string { return string(slices.Sorted(slices.Values([]byte(text)))) }
