package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// expressionMistake is a form of regular expression that is valid, but never matches what its author
// means. The form applies to the result of outline, so a character in brackets never causes one.
type expressionMistake struct {
	form   *regexp.Regexp
	advice string
}

var (
	delimited = expressionMistake{
		regexp.MustCompile(`^/\^|^/.+(\$/[gimsu]*|/[gimsu]*i[gimsu]*)$`),
		"has the delimiters of another language; remove them, and start it with (?i) to ignore case. For a real slash at the start, write [/]",
	}
	pathMistakes = []expressionMistake{
		{regexp.MustCompile(`^/\^|^/.+\$/[gimsu]*$`), delimited.advice},
		{regexp.MustCompile(`^(\(\?i\))?\^\w`), "never matches, because a path starts with a slash; write ^/ at its start"},
		{regexp.MustCompile(`\\\?`), "sees the path without its query; use the field query. For a question mark that is encoded in the path, write [?]"},
		{regexp.MustCompile(`%[0-9][0-9A-Fa-f]`), "sees the decoded path; write it without percent-encoding. For a percent sign that remains after decoding, write [%]"},
		{regexp.MustCompile(`/:[A-Za-z]`), "has the path parameter of a router; write [^/]+ for any segment. For a real colon, write [:]"},
	}
	hostMistakes = []expressionMistake{
		delimited,
		{regexp.MustCompile(`/`), "sees only the host; delete the scheme, and use the field path"},
		{regexp.MustCompile(`(^|\|)[^:|]*:(\d|\\d)[^:|]*($|\|)`), "sees the host without its port; delete the port. For a colon of an IPv6 address, write [:]"},
	}

	escapeOrClass = regexp.MustCompile(`\\.|\[\^?\]?(\[:\w+:\]|\\.|[^\]\\])*\]|\(\?[a-zA-Z]*:`)
	optionalPart  = regexp.MustCompile(`\([^()]*\)[?*]|\\\?[?*]|\\\?\|\$|\$\|\\\?`)
)

// outline returns an expression with a dot in place of each character class and each optional part.
func outline(source string) string {
	return optionalPart.ReplaceAllString(escapeOrClass.ReplaceAllStringFunc(source, func(text string) string {
		switch {
		case text == "[0-9]":
			return `\d`
		case text[0] == '[':
			return "."
		case text[0] == '(':
			return "("
		}
		return text
	}), ".")
}

// checkExpressions rejects the expressions of a condition that never match, and warns about those
// that may exempt more than was intended.
func (r *reader) checkExpressions(c *crdt.Condition, pos position, path string, exempts bool) {
	check := func(field string, sources []string, mistakes ...expressionMistake) {
		for _, source := range sources {
			text := outline(source)
			if i := slices.IndexFunc(mistakes, func(m expressionMistake) bool { return m.form.MatchString(text) }); i >= 0 {
				r.fail(pos, "%s.%s: the expression '%s' %s", path, field, source, mistakes[i].advice)
			}
		}
	}
	check("host", c.HostExpressions, hostMistakes...)
	check("path", c.PathExpressions, pathMistakes...)
	for i, named := range [][]crdt.HeaderCondition{c.Headers, c.Query, c.Cookies, c.Claims} {
		for _, h := range named {
			check([]string{"header", "query", "cookie", "claim"}[i], h.Expressions, delimited)
		}
	}
	for _, source := range c.PathExpressions {
		if exempts && !strings.ContainsAny(source, "^$") {
			r.warn(pos, "%s.path: the expression '%s' also exempts every path that contains this text; anchor it with ^ and $", path, source)
		}
	}
}

var commonMethods = strings.Fields("CONNECT DELETE GET HEAD OPTIONS PATCH POST PUT TRACE")

// checkMethod rejects a misspelled method. Other unknown methods are valid, because protocols such
// as WebDAV define their own.
func (r *reader) checkMethod(pos position, method, path string) {
	if method == "ANY" || method == "ALL" {
		r.fail(pos, "%s: %s is not a method, and a condition without this field matches every method; remove it", path, method)
	}
	if slices.Contains(commonMethods, method) || method == "TRACK" { // TRACK is a method of IIS
		return
	}
	if i := slices.IndexFunc(commonMethods, func(m string) bool { return isMisspelling(method, m) }); i >= 0 {
		r.fail(pos, "%s: %s is not a standard method; did you mean %s?", path, method, commonMethods[i])
	}
}

// isMisspelling reports whether typed has the letters of word in another order, or one letter more
// or less. In a word of four letters or more, one letter may also be wrong.
func isMisspelling(typed, word string) bool {
	for i := range max(len(typed), len(word)) {
		without := func(text string) string { return text[:min(i, len(text))] + text[min(i+1, len(text)):] }
		if without(typed) == word || typed == without(word) || len(word) > 3 && without(typed) == without(word) {
			return true
		}
	}
	return sortedLetters(typed) == sortedLetters(word)
}

func sortedLetters(text string) string { return string(slices.Sorted(slices.Values([]byte(text)))) }
